// The driver for KafkaJS. ../drivers.py describes the command line.
const fs = require("node:fs");
const readline = require("node:readline");
const { once } = require("node:events");
const { setTimeout: sleep } = require("node:timers/promises");
// biome-ignore lint/correctness/noUnresolvedImports: the suite installs the package when it runs
const { CompressionTypes, ConfigResourceTypes, Kafka } = require("kafkajs");

const CODECS = { none: CompressionTypes.None, gzip: CompressionTypes.GZIP };
const RETRY_PAUSE_MS = 500;

const [brokers, command, ...args] = process.argv.slice(2);
// The default logger writes to stdout, which is reserved for results.
const logCreator = () => (entry) => console.error(JSON.stringify(entry.log));
const kafka = new Kafka({ brokers: brokers.split(","), logCreator, ...loginOptions(process.env) });
const admin = kafka.admin();

function loginOptions({ LOGIN_CA_FILE, LOGIN_MECHANISM, LOGIN_USER, LOGIN_PASSWORD }) {
  if (!LOGIN_USER) {
    return {};
  }
  return {
    ssl: { ca: fs.readFileSync(LOGIN_CA_FILE) },
    sasl: { mechanism: LOGIN_MECHANISM.toLowerCase(), username: LOGIN_USER, password: LOGIN_PASSWORD },
  };
}

function print(value) {
  console.log(JSON.stringify(value));
}

async function sendUntilAcknowledged(producer, batch) {
  for (;;) {
    try {
      return await producer.send(batch);
    } catch (error) {
      console.error(`sending again after: ${error}`);
      await sleep(RETRY_PAUSE_MS);
    }
  }
}

const commands = {
  async produce(topic, codec) {
    const producer = kafka.producer();
    await producer.connect();

    for await (const line of readline.createInterface({ input: process.stdin })) {
      const messages = JSON.parse(line);
      await sendUntilAcknowledged(producer, { topic, messages, compression: CODECS[codec] });
      print(messages.length);
    }
    await producer.disconnect();
  },

  async consume(topic, groupId) {
    const terminated = once(process, "SIGTERM");
    const consumer = kafka.consumer({ groupId });
    await consumer.connect();
    await consumer.subscribe({ topic, fromBeginning: true });

    await consumer.run({
      async eachMessage({ partition, message }) {
        const value = String(message.value ?? "");
        print({ partition, offset: Number(message.offset), key: String(message.key), value });
      },
    });

    await terminated;
    await consumer.disconnect();
    // A consumer that is disconnected while it joins its group restarts itself, and would keep the process alive.
    process.exit();
  },

  async "list-brokers"() {
    const cluster = await admin.describeCluster();
    print(cluster.brokers.map(({ host, port }) => `${host}:${port}`));
  },

  async "create-topic"(topic, partitions, name, value) {
    const configEntries = [{ name, value }];
    const topics = [{ topic, numPartitions: Number(partitions), replicationFactor: 3, configEntries }];
    await admin.createTopics({ topics });
  },

  async "alter-topic"(topic, name, value) {
    const configEntries = [{ name, value }];
    await admin.alterConfigs({ resources: [{ type: ConfigResourceTypes.TOPIC, name: topic, configEntries }] });
  },

  async "describe-topic"(topic) {
    const metadata = await admin.fetchTopicMetadata({ topics: [topic] });
    const configs = await admin.describeConfigs({ resources: [{ type: ConfigResourceTypes.TOPIC, name: topic }] });
    const settings = configs.resources[0].configEntries.map((entry) => [entry.configName, entry.configValue]);
    print({ partitions: metadata.topics[0].partitions.length, settings: Object.fromEntries(settings) });
  },

  async "delete-topic"(topic) {
    await admin.deleteTopics({ topics: [topic] });
  },

  async "list-groups"() {
    const { groups } = await admin.listGroups();
    print(groups.map((group) => group.groupId));
  },

  async "describe-group"(topic, groupId) {
    const { groups } = await admin.describeGroups([groupId]);
    const [{ partitions }] = await admin.fetchOffsets({ groupId, topics: [topic] });
    const committed = partitions.reduce((sum, { offset }) => sum + Math.max(0, Number(offset)), 0);
    print({ state: groups[0].state, members: groups[0].members.length, committed });
  },

  async "rewind-group"(topic, groupId) {
    // The first call commits -2, and the second replaces it with the earliest offset. If a broker returned -1 instead
    // of the committed -2, the group would move to the end.
    await admin.resetOffsets({ groupId, topic, earliest: true });
    await admin.fetchOffsets({ groupId, topics: [topic], resolveOffsets: true });
  },

  async "delete-group"(groupId) {
    await admin.deleteGroups([groupId]);
  },
};

async function main() {
  await admin.connect();
  await commands[command](...args);
  await admin.disconnect();
}

main();
