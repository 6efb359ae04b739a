// The Kafka client of `ci/bench kafka`. It is written in C, so that no build of the workspace compiles librdkafka.
//
//   librdkafka_client MODE ADDRESS TOPIC PARTITIONS RECORDS SIZE IN_FLIGHT [NAME=VALUE ...]
//
// `write` uses all PARTITIONS of TOPIC, and the other modes partition 0. NAME=VALUE is a setting of librdkafka.
//
//   create   creates the topic with three replicas, or one for each broker if there are fewer
//   delete   deletes the topic
//   write    writes RECORDS records of SIZE bytes, of which at most IN_FLIGHT have no answer, in one batch for one
//            partition after the other
//   read     reads the first RECORDS records
//   stamp    writes a record that begins with the time, 2 ms after each answer, until a signal ends the program
//   wait     waits at the end of the partition for RECORDS records of `stamp`, and measures their age
//   version  prints the version of librdkafka
//
// `write`, `read` and `wait` print their figures as JSON: see crates/bench/src/figures.rs. Each error ends the program.

#include <librdkafka/rdkafka.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define FAIL(...) (fprintf(stderr, __VA_ARGS__), fputc('\n', stderr), exit(1))

enum { ANSWER_MAX_MS = 60000, STAMP_PAUSE_NS = 2000000, READ_AT_ONCE = 1024 };
// So many records of 1 KiB fit into a batch of the default size.
#define BATCH_RECORDS "960"

static const char *address, *topic_name;
static long partitions, records, size, in_flight;
static char **settings;

// The measured calls. A call is one record, or READ_AT_ONCE records of `read`.
static int64_t *latencies_ns, began_ns;
static long calls, records_done, bytes_done;

static int64_t now_ns(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * INT64_C(1000000000) + now.tv_nsec;
}

static void *allocated(size_t count, size_t bytes) {
    void *memory = calloc(count, bytes);
    if (!memory) FAIL("no memory for %zu items of %zu bytes", count, bytes);
    return memory;
}

static void begin_measurement(void) {
    latencies_ns = allocated(records, sizeof *latencies_ns);
    began_ns = now_ns();
}

static int compare(const void *one, const void *other) {
    int64_t a = *(const int64_t *)one, b = *(const int64_t *)other;
    return (a > b) - (a < b);
}

static double quantile_us(double quantile) { return latencies_ns[(long)(quantile * (calls - 1))] / 1e3; }

static void print_figures(void) {
    double seconds = (now_ns() - began_ns) / 1e9;
    qsort(latencies_ns, calls, sizeof *latencies_ns, compare);
    printf("{\"records\":%ld,\"records_per_s\":%f,\"mb_per_s\":%f,\"p50_us\":%f,\"p99_us\":%f,\"p99_9_us\":%f}\n",
           records_done, records_done / seconds, bytes_done / seconds / 1e6, quantile_us(0.5), quantile_us(0.99),
           quantile_us(0.999));
}

static void check(rd_kafka_resp_err_t error, const char *what) {
    if (error) FAIL("%s of the topic %s at %s: %s", what, topic_name, address, rd_kafka_err2str(error));
}

static void set(rd_kafka_conf_t *conf, const char *name, const char *value) {
    char why[512];
    if (rd_kafka_conf_set(conf, name, value, why, sizeof why)) FAIL("%s", why);
}

// The opaque value of a measured record points to the time at which it was sent.
static void delivered(rd_kafka_t *client, const rd_kafka_message_t *message, void *opaque) {
    (void)client, (void)opaque;
    check(message->err, "a write");
    int64_t *sent_ns = message->_private;
    if (!sent_ns) return;
    *sent_ns = now_ns() - *sent_ns;
    calls++, records_done++, bytes_done += message->len;
}

// All other settings have librdkafka's defaults.
static rd_kafka_t *new_client(rd_kafka_type_t type) {
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    set(conf, "bootstrap.servers", address);
    set(conf, "socket.nagle.disable", "true");
    if (type == RD_KAFKA_PRODUCER) {
        set(conf, "enable.idempotence", "true");
        set(conf, "acks", "all");
        set(conf, "batch.num.messages", BATCH_RECORDS);
        rd_kafka_conf_set_dr_msg_cb(conf, delivered);
    } else {
        // With a full queue, librdkafka 2.0 stops fetching for a whole second.
        set(conf, "queued.min.messages", "10000000");
        set(conf, "queued.max.messages.kbytes", "2097151");
    }
    for (char **setting = settings; *setting; setting++) {
        char *equals = strchr(*setting, '=');
        if (!equals) FAIL("the setting is %s, expected NAME=VALUE", *setting);
        *equals = 0;
        set(conf, *setting, equals + 1);
    }
    char why[512];
    rd_kafka_t *client = rd_kafka_new(type, conf, why, sizeof why);
    if (!client) FAIL("%s", why);
    return client;
}

static void create_or_delete(int creates) {
    rd_kafka_t *client = new_client(RD_KAFKA_PRODUCER);
    rd_kafka_queue_t *results = rd_kafka_queue_new(client);
    if (creates) {
        const rd_kafka_metadata_t *metadata;
        check(rd_kafka_metadata(client, 0, NULL, &metadata, ANSWER_MAX_MS), "the creation");
        int replicas = metadata->broker_cnt < 3 ? metadata->broker_cnt : 3;
        char why[512];
        rd_kafka_NewTopic_t *topic = rd_kafka_NewTopic_new(topic_name, partitions, replicas, why, sizeof why);
        if (!topic) FAIL("%s", why);
        rd_kafka_CreateTopics(client, &topic, 1, NULL, results);
    } else {
        rd_kafka_DeleteTopic_t *topic = rd_kafka_DeleteTopic_new(topic_name);
        rd_kafka_DeleteTopics(client, &topic, 1, NULL, results);
    }
    // librdkafka ends the request after a minute.
    rd_kafka_event_t *result = rd_kafka_queue_poll(results, -1);
    const char *what = creates ? "the creation" : "the deletion";
    check(rd_kafka_event_error(result), what);
    size_t count;
    const rd_kafka_topic_result_t **topics = creates ? rd_kafka_CreateTopics_result_topics(result, &count)
                                                     : rd_kafka_DeleteTopics_result_topics(result, &count);
    for (size_t at = 0; at < count; at++) check(rd_kafka_topic_result_error(topics[at]), what);
}

// The same bytes as those of `seedlog bench`.
static unsigned char *new_value(void) {
    unsigned char *value = allocated(size, 1);
    for (uint32_t at = 0; at < size; at++) value[at] = at * 2654435761u >> 24;
    return value;
}

// librdkafka refers to the value until its answer, as the library of seedlog does.
static void produce(rd_kafka_topic_t *topic, int partition, unsigned char *value, int64_t *sent_ns) {
    if (rd_kafka_produce(topic, partition, 0, value, size, NULL, 0, sent_ns)) check(rd_kafka_last_error(), "a write");
}

static void write_records(void) {
    rd_kafka_t *client = new_client(RD_KAFKA_PRODUCER);
    rd_kafka_topic_t *topic = rd_kafka_topic_new(client, topic_name, NULL);
    unsigned char *value = new_value();
    // Not measured: the connection and the producer's id.
    for (int partition = 0; partition < partitions; partition++) produce(topic, partition, value, NULL);
    check(rd_kafka_flush(client, ANSWER_MAX_MS), "a write");
    begin_measurement();
    for (long sent = 0, batch = atol(BATCH_RECORDS); sent < records; sent++) {
        // A batch begins only when it can be filled. Otherwise `linger.ms` would send it in two parts.
        while (sent % batch == 0 && sent + batch - records_done > in_flight) rd_kafka_poll(client, ANSWER_MAX_MS);
        latencies_ns[sent] = now_ns();
        produce(topic, sent / batch % partitions, value, &latencies_ns[sent]);
    }
    check(rd_kafka_flush(client, ANSWER_MAX_MS), "a write");
    print_figures();
}

static void stamp(void) {
    rd_kafka_t *client = new_client(RD_KAFKA_PRODUCER);
    rd_kafka_topic_t *topic = rd_kafka_topic_new(client, topic_name, NULL);
    unsigned char *value = new_value();
    for (int is_first = 1;; is_first = 0) {
        int64_t now = now_ns();
        memcpy(value, &now, sizeof now);
        produce(topic, 0, value, NULL);
        // This call also ends `linger.ms`.
        check(rd_kafka_flush(client, ANSWER_MAX_MS), "a write");
        if (is_first) puts("writing"), fflush(stdout);
        nanosleep(&(struct timespec){.tv_nsec = STAMP_PAUSE_NS}, NULL);
    }
}

// Connects, and then starts the measurement and the fetches.
static rd_kafka_topic_t *begin_reading(int at_end) {
    rd_kafka_t *client = new_client(RD_KAFKA_CONSUMER);
    rd_kafka_topic_t *topic = rd_kafka_topic_new(client, topic_name, NULL);
    int64_t first, end;
    check(rd_kafka_query_watermark_offsets(client, topic_name, 0, &first, &end, ANSWER_MAX_MS), "a read");
    begin_measurement();
    if (rd_kafka_consume_start(topic, 0, at_end ? end : first)) check(rd_kafka_last_error(), "a read");
    return topic;
}

static void count_and_free(rd_kafka_message_t *message) {
    check(message->err, "a read");
    if (message->len != (size_t)size) FAIL("a record has %zu bytes, expected %ld", message->len, size);
    records_done++, bytes_done += message->len;
    rd_kafka_message_destroy(message);
}

static void read_records(void) {
    rd_kafka_topic_t *topic = begin_reading(0);
    while (records_done < records) {
        rd_kafka_message_t *messages[READ_AT_ONCE];
        long wanted = records - records_done < READ_AT_ONCE ? records - records_done : READ_AT_ONCE;
        int64_t called = now_ns();
        ssize_t count = rd_kafka_consume_batch(topic, 0, ANSWER_MAX_MS, messages, wanted);
        if (count <= 0) check(count ? rd_kafka_last_error() : RD_KAFKA_RESP_ERR__TIMED_OUT, "a read");
        for (ssize_t at = 0; at < count; at++) count_and_free(messages[at]);
        latencies_ns[calls++] = now_ns() - called;
    }
    print_figures();
}

static void wait_for_records(void) {
    rd_kafka_topic_t *topic = begin_reading(1);
    int64_t first_arrived = 0;
    while (calls < records) {
        rd_kafka_message_t *message = rd_kafka_consume(topic, 0, ANSWER_MAX_MS);
        int64_t arrived = now_ns(), stamped = 0;
        if (!message) check(rd_kafka_last_error(), "a read");
        if (message->len >= sizeof stamped) memcpy(&stamped, message->payload, sizeof stamped);
        count_and_free(message);
        // An earlier record may have waited for the reader.
        if (!first_arrived) first_arrived = arrived;
        if (stamped > first_arrived) latencies_ns[calls++] = arrived - stamped;
    }
    print_figures();
}

static long number(const char *name, const char *text, long min) {
    char *end;
    long value = strtol(text, &end, 10);
    if (*end || value < min) FAIL("%s is %s, expected a number of at least %ld", name, text, min);
    return value;
}

int main(int count, char **arguments) {
    const char *mode = count > 1 ? arguments[1] : "";
    if (!strcmp(mode, "version")) return puts(rd_kafka_version_str()) < 0;
    if (count < 8) FAIL("expected the arguments MODE ADDRESS TOPIC PARTITIONS RECORDS SIZE IN_FLIGHT [NAME=VALUE ...]");
    address = arguments[2], topic_name = arguments[3], settings = &arguments[8];
    partitions = number("PARTITIONS", arguments[4], 1);
    records = number("RECORDS", arguments[5], 1);
    size = number("SIZE", arguments[6], sizeof(int64_t));
    in_flight = number("IN_FLIGHT", arguments[7], atol(BATCH_RECORDS));
    if (!strcmp(mode, "create")) create_or_delete(1);
    else if (!strcmp(mode, "delete")) create_or_delete(0);
    else if (!strcmp(mode, "write")) write_records();
    else if (!strcmp(mode, "read")) read_records();
    else if (!strcmp(mode, "stamp")) stamp();
    else if (!strcmp(mode, "wait")) wait_for_records();
    else FAIL("the mode is %s, expected create, delete, write, read, stamp, wait or version", mode);
    return 0;
}
