// The dialogs that create a topic and change its settings.

import { call, callTopic } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { DURATION_UNITS, exact, size, SIZE_UNITS } from "../lib/format.js";
import { parseInteger, parseLimit, parsePairs } from "../lib/parse.js";
import { Resource } from "../lib/resource.js";
import { href, navigate } from "../lib/route.js";
import { errorNotice, notice } from "../widgets/blocks.js";
import { openDialog } from "../widgets/dialog.js";
import { field, input, select, textArea } from "../widgets/form.js";
import { retention, totalsOf } from "./summary.js";

const POLICIES = {
  delete: "Delete old records",
  compact: "Compact: keep the latest of each key",
  "compact,delete": "Compact and delete",
  none: "Keep everything",
};
const CONFIGS_WITH_FIELDS = ["cleanup.policy", "retention.ms", "retention.bytes"];
const NEW_TOPIC_FORM = { partitions: "1", policy: "delete", age: "", bytes: "", configs: "" };
/** The limits by their fields in the form. An empty field stands for the cluster's default. */
const LIMITS = {
  age: { label: "Retention time", name: "age_ms_max", config: "retention.ms", units: DURATION_UNITS, example: "7 d" },
  bytes: {
    label: "Retention size per partition",
    name: "bytes_max",
    config: "retention.bytes",
    units: SIZE_UNITS,
    example: "10 GiB",
  },
};
const COMPACTION_EFFECTS =
  "Compaction permanently deletes all but the latest record of each key. It spares the newest records for up to " +
  "segment.ms (7 d by default). Records without a key will be refused.";

/** The Kafka settings of a topic that have no field of their own. */
export const otherConfigs = (topic) => topic.configs.filter(({ name }) => !CONFIGS_WITH_FIELDS.includes(name));

/** Says where each limit of a topic comes from. */
export function retentionSources(topic) {
  const source = ({ label, config: name }) => {
    const config = topic.configs.find((it) => it.name === name);
    return config && `${label}: ${config.is_inherited ? "the cluster's default" : "set for this topic"}.`;
  };
  return topic.cleanup_policy.includes("delete") && Object.values(LIMITS).map(source).filter(Boolean).join(" ");
}

const getDefaults = () => call("/v1/topic-defaults");
const limitText = (amount, { units }) => (amount ? exact(amount, units) : "unlimited");

/** A mirrored topic does not inherit the cluster's limits. */
const inheritedLimit = (limit, { topic, defaults }) => (topic?.mirror_of ? 0 : defaults[limit.name]);

function formOf(topic) {
  const own = topic.configs.filter((config) => !config.is_inherited);
  const ownLimit = (limit) => (own.some(({ name }) => name === limit.config) ? limitText(topic[limit.name], limit) : "");
  return {
    partitions: String(topic.partitions.length),
    policy: topic.cleanup_policy,
    age: ownLimit(LIMITS.age),
    bytes: ownLimit(LIMITS.bytes),
    configs: otherConfigs({ configs: own })
      .map(({ name, value }) => `${name}=${value}`)
      .join("\n"),
  };
}

function limitField(form, key, settings) {
  const limit = LIMITS[key];
  if (!form.policy.includes("delete")) {
    const control = h("input", { placeholder: "unlimited", value: "", disabled: true });
    return field(limit.label, control, "This cleanup policy has no retention");
  }
  const placeholder = settings && limitText(inheritedLimit(limit, settings), limit);
  const hint = form[key].trim()
    ? "Set for this topic; clear it for the cluster's default"
    : `The cluster's default. Enter "unlimited", or a value such as ${limit.example}`;
  return field(limit.label, input(form, key, { placeholder }), hint);
}

function fields(form, settings) {
  const inherited = otherConfigs(settings?.defaults ?? { configs: [] }).map(({ name, value }) => `${name}=${value}`);
  const configsHint =
    inherited.length > 0
      ? `One per line. The cluster's default: ${inherited.join(", ")}`
      : "One per line, such as max.message.bytes=2000000";
  return [
    h(
      "div.fields",
      field("Partitions", input(form, "partitions", { inputmode: "numeric" })),
      field("Cleanup policy", select(form, "policy", POLICIES)),
      Object.keys(LIMITS).map((key) => limitField(form, key, settings)),
    ),
    field("Other settings", textArea(form, "configs"), configsHint),
  ];
}

function changedConfigs(before, after) {
  const parse = (text) => new Map(parsePairs("A setting", text).map(({ name, value }) => [name, value.trim()]));
  const old = parse(before);
  const wanted = parse(after);
  const misplaced = CONFIGS_WITH_FIELDS.find((name) => wanted.has(name));
  if (misplaced) throw new Error(`Set ${misplaced} in its own field above`);
  const names = [...old.keys(), ...wanted.keys()].filter((name) => old.get(name) !== wanted.get(name));
  return Object.fromEntries(names.map((name) => [name, wanted.get(name) ?? null]));
}

/** The request has only what the user has changed, so it does not undo a concurrent change of another setting. */
function changeOf(before, form) {
  const change = { configs: changedConfigs(before.configs, form.configs) };
  if (form.partitions !== before.partitions) change.partitions = parseInteger("Partitions", form.partitions);
  if (form.policy !== before.policy) change.cleanup_policy = form.policy;
  for (const [key, { label, name, config, units }] of Object.entries(LIMITS)) {
    if (form[key] === before[key] || !form.policy.includes("delete")) continue;
    if (form[key].trim()) change[name] = parseLimit(label, form[key], units);
    else change.configs[config] = null;
  }
  return change;
}

/** The settings that result from a valid form. `settings.topic` is absent for a new topic. */
function resultOf(before, form, settings) {
  const change = changeOf(before, form);
  const result = { cleanup_policy: "delete", ...(settings.topic ?? settings.defaults), partitions: 0, ...change };
  for (const limit of Object.values(LIMITS)) {
    if (change.configs[limit.config] === null) result[limit.name] = inheritedLimit(limit, settings);
  }
  return result;
}

/** What the user must know before saving. An invalid form has no effects, because it is not sent. */
function effectsOf(before, form, settings) {
  let result;
  try {
    result = resultOf(before, form, settings);
  } catch {
    return [];
  }
  const { topic } = settings;
  const compacts = (it) => it?.cleanup_policy.includes("compact");
  const limit = (it, name) => (it?.cleanup_policy.includes("delete") && it[name]) || Infinity;
  const names = Object.values(LIMITS).map(({ name }) => name);
  const isStricter = names.some((name) => limit(result, name) < limit(topic, name));
  const hasLimit = (it) => names.some((name) => limit(it, name) < Infinity);
  const endsRetention = hasLimit(topic) && !result.cleanup_policy.includes("delete");
  return [
    isStricter && `Records beyond ${retention(result)} will be deleted permanently.`,
    compacts(result) && !compacts(topic) && COMPACTION_EFFECTS,
    endsRetention && `The retention of ${retention(topic)} ends: records no longer expire by age or size.`,
    result.partitions > topic?.partitions.length &&
      "Partitions cannot be removed again, and new records of a key may go to another partition than its older ones.",
  ].filter(Boolean);
}

/**
 * The parts that both dialogs share. `load` returns the current `topic` and the cluster's `defaults`, which others may
 * change while the dialog is open. So `checkedChange` refuses a change whose effects are no longer those shown.
 */
function settingsForm(before, form, load, signal) {
  const resource = new Resource(signal, load);
  return () => {
    const settings = resource.data;
    const effects = settings ? effectsOf(before, form, settings) : [];
    return {
      body: [fields(form, settings), errorNotice(resource.error), effects.map((effect) => notice("warn", effect))],
      hasEffects: effects.length > 0,
      isLoaded: Boolean(settings),
      async checkedChange() {
        const change = changeOf(before, form);
        if (effectsOf(before, form, await load()).join() === effects.join()) return change;
        await resource.refresh();
        throw new Error("The settings have changed meanwhile, so nothing was saved. Check the new effects");
      },
    };
  };
}

export function openCreateTopic() {
  const form = { name: "", ...NEW_TOPIC_FORM };
  openDialog((signal) => {
    const describe = settingsForm(NEW_TOPIC_FORM, form, async () => ({ defaults: await getDefaults() }), signal);
    return () => {
      const { body, isLoaded, checkedChange } = describe();
      return {
        title: "Create a topic",
        body: [field("Name", input(form, "name")), body],
        action: "Create",
        isBlocked: !form.name.trim() || !isLoaded,
        async submit() {
          const name = form.name.trim();
          await callTopic({ name }, "", { method: "PUT", body: await checkedChange() });
          if (!signal.aborted) navigate(href(["topics", name]));
          return `Created the topic ${name}.`;
        },
      };
    };
  });
}

export function openEditTopic(resource) {
  const topic = resource.data;
  const before = formOf(topic);
  const form = { ...before };
  const load = async () => ({ topic: await callTopic(topic, ""), defaults: await getDefaults() });
  openDialog((signal) => {
    const describe = settingsForm(before, form, load, signal);
    return () => {
      const { body, hasEffects, isLoaded, checkedChange } = describe();
      const stored = size(totalsOf((resource.data ?? topic).partitions).bytes);
      return {
        title: `Settings of ${topic.name}`,
        body: [body, hasEffects && h("p", `The topic now has ${stored}.`)],
        action: "Save",
        isDestructive: hasEffects,
        isBlocked: !isLoaded || Object.keys(form).every((name) => form[name] === before[name]),
        async submit() {
          await callTopic(topic, "", { method: "PATCH", body: await checkedChange() });
          await resource.refresh();
          return "Saved the settings.";
        },
      };
    };
  });
}
