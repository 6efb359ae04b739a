// One load for any Kafka broker, by librdkafka.
//
//   client write  BROKERS TOPIC PARTITIONS SIZE RECORDS SECONDS IN_FLIGHT RATE LINGER_MS
//   client follow BROKERS TOPIC PARTITIONS SIZE RECORDS SECONDS IN_FLIGHT RATE LINGER_MS
//   client read   BROKERS TOPIC PARTITIONS SIZE RECORDS SECONDS
//
// A writer stops after RECORDS or SECONDS. With a RATE other than 0, a latency counts from the time at which the record
// was due. `follow` writes in the same way, at a RATE, and its latencies end when a consumer receives the record.
// A reader reads the whole topic, which must have RECORDS, again and again until SECONDS have passed.
//
// The environment variable CLIENT_SETTINGS can have further settings for librdkafka, one NAME=VALUE on each line.
//
// The client prints a line when it has connected, and its figures as JSON when it is done. After each line it waits
// for a line on stdin, so that the caller can read the CPU time of the load alone.
#include <librdkafka/rdkafka.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { TIMEOUT_MS = 60000 };

struct load {
    const char *topic;
    int partitions;
    size_t size;
    long records;
    long duration_us;
};

struct writer {
    long in_flight;
    // Records a second, or 0 for as many as possible.
    long rate;
    const char *linger_ms;
    int has_consumer;
};

// The consumer of `follow`, which has its own thread.
static struct {
    pthread_t thread;
    rd_kafka_queue_t *queue;
    int partitions;
    long rate;
    long start_us;
    // The number of written records, once it is known.
    atomic_long written;
} consumer;

static float *latencies_ms;
static long acknowledged;

static long now_us(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec * 1000000 + time.tv_nsec / 1000;
}

static void fail(const char *why) {
    fprintf(stderr, "client: %s\n", why);
    _Exit(1);
}

static void check(rd_kafka_resp_err_t error) {
    if (error) fail(rd_kafka_err2str(error));
}

static void expect(const char *what, long actual, long expected) {
    if (actual == expected) return;
    fprintf(stderr, "client: %s is %ld instead of %ld\n", what, actual, expected);
    _Exit(1);
}

static void end_line_and_wait(void) {
    putchar('\n');
    fflush(stdout);
    getchar();
}

static void set(rd_kafka_conf_t *conf, const char *name, const char *value) {
    char why[256];
    if (rd_kafka_conf_set(conf, name, value, why, sizeof why)) fail(why);
}

static rd_kafka_t *new_client(rd_kafka_type_t type, rd_kafka_conf_t *conf) {
    char why[256];
    rd_kafka_t *client = rd_kafka_new(type, conf, why, sizeof why);
    if (!client) fail(why);
    return client;
}

static int ascending(const void *left, const void *right) {
    return (*(float *)left > *(float *)right) - (*(float *)left < *(float *)right);
}

static void delivered(rd_kafka_t *client, const rd_kafka_message_t *record, void *unused) {
    check(record->err);
    if (!consumer.queue) latencies_ms[acknowledged] = (now_us() - (long)record->_private) / 1000.0;
    acknowledged++;
}

static void produce(rd_kafka_topic_t *topic, int partition, char *value, size_t size, long due_us) {
    if (rd_kafka_produce(topic, partition, 0, value, size, NULL, 0, (void *)due_us)) check(rd_kafka_last_error());
}

// Returns when the consumer has received the first record of each partition, and waits for the second.
static void connect_consumer(rd_kafka_conf_t *conf, struct load load) {
    set(conf, "enable.auto.offset.store", "false");
    rd_kafka_t *client = new_client(RD_KAFKA_CONSUMER, conf);
    rd_kafka_topic_t *topic = rd_kafka_topic_new(client, load.topic, NULL);
    consumer.queue = rd_kafka_queue_new(client);
    consumer.partitions = load.partitions;
    for (int partition = 0; partition < load.partitions; partition++) {
        if (rd_kafka_consume_start_queue(topic, partition, 0, consumer.queue)) check(rd_kafka_last_error());
    }

    for (int count = 0; count < load.partitions; count++) {
        rd_kafka_message_t *record = rd_kafka_consume_queue(consumer.queue, TIMEOUT_MS);
        if (!record) expect("the number of received first records", count, load.partitions);
        check(record->err);
        rd_kafka_message_destroy(record);
    }
}

static void *follow_writes(void *unused) {
    long received = 0;
    long deadline_us = now_us() + TIMEOUT_MS * 1000L;
    while (!consumer.written || received < consumer.written) {
        if (now_us() > deadline_us) expect("the number of received records", received, consumer.written);
        rd_kafka_message_t *record = rd_kafka_consume_queue(consumer.queue, 10);
        if (!record) continue;
        check(record->err);

        // The writer takes the partitions in turn, so a record's position says when it was due.
        long number = (record->offset - 1) * consumer.partitions + record->partition;
        long due_us = consumer.start_us + number * 1000000 / consumer.rate;
        latencies_ms[received++] = (now_us() - due_us) / 1000.0;
        deadline_us = now_us() + TIMEOUT_MS * 1000L;
        rd_kafka_message_destroy(record);
    }
    return NULL;
}

static void write_records(rd_kafka_conf_t *conf, struct load load, struct writer writer) {
    rd_kafka_conf_t *consumer_conf = rd_kafka_conf_dup(conf);
    set(conf, "enable.idempotence", "true");
    set(conf, "acks", "all");
    set(conf, "linger.ms", writer.linger_ms);
    rd_kafka_conf_set_dr_msg_cb(conf, delivered);
    rd_kafka_t *client = new_client(RD_KAFKA_PRODUCER, conf);
    rd_kafka_topic_t *topic = rd_kafka_topic_new(client, load.topic, NULL);
    latencies_ms = calloc(load.records + load.partitions, sizeof(float));
    char *value = malloc(load.size);
    for (size_t at = 0; at < load.size; at++) value[at] = rand();

    // The first record of each partition does not count. It waits for the connection and for the replicas.
    for (int partition = 0; partition < load.partitions; partition++) produce(topic, partition, value, load.size, 0);
    check(rd_kafka_flush(client, TIMEOUT_MS));
    acknowledged = 0;
    if (writer.has_consumer) connect_consumer(consumer_conf, load);
    end_line_and_wait();

    long start = now_us();
    if (writer.has_consumer) {
        consumer.rate = writer.rate;
        consumer.start_us = start;
        pthread_create(&consumer.thread, NULL, follow_writes, NULL);
    }
    long sent = 0;
    for (long now = start; now < start + load.duration_us && sent < load.records; now = now_us()) {
        long due = writer.rate ? start + sent * 1000000 / writer.rate : now;
        if (due > now || sent - acknowledged >= writer.in_flight) rd_kafka_poll(client, 1);
        else produce(topic, sent++ % load.partitions, value, load.size, due);
    }
    check(rd_kafka_flush(client, TIMEOUT_MS));
    expect("the number of acknowledged records", acknowledged, sent);
    double seconds = (now_us() - start) / 1e6;
    consumer.written = sent;
    if (writer.has_consumer) pthread_join(consumer.thread, NULL);

    // Sorting millions of latencies would add to the client's CPU time, so an even sample stands for them.
    long stride = sent / 100000 + 1;
    long samples = sent / stride;
    for (long at = 0; at < samples; at++) latencies_ms[at] = latencies_ms[at * stride];
    qsort(latencies_ms, samples, sizeof(float), ascending);
    printf("{\"records\": %ld, \"seconds\": %f, \"p50_ms\": %f, \"p99_ms\": %f}", sent, seconds,
           latencies_ms[samples / 2], latencies_ms[samples * 99 / 100]);
}

// Also connects to the leader of each partition, and waits for the last fetch of a previous pass.
static void check_length(rd_kafka_t *client, struct load load) {
    long records = 0;
    for (int partition = 0; partition < load.partitions; partition++) {
        int64_t first, end;
        check(rd_kafka_query_watermark_offsets(client, load.topic, partition, &first, &end, TIMEOUT_MS));
        records += end - first;
    }
    expect("the number of records in the topic", records, load.records);
}

// Returns how many microseconds it took to read the topic.
static long read_once(rd_kafka_topic_t *topic, rd_kafka_queue_t *queue, struct load load) {
    long *next_offsets = calloc(load.partitions, sizeof(long));
    long start = now_us();
    for (int partition = 0; partition < load.partitions; partition++) {
        if (rd_kafka_consume_start_queue(topic, partition, 0, queue)) check(rd_kafka_last_error());
    }
    for (long count = 0; count < load.records; count++) {
        rd_kafka_message_t *record = rd_kafka_consume_queue(queue, TIMEOUT_MS);
        if (!record) expect("the number of received records", count, load.records);
        check(record->err);
        expect("an offset", record->offset, next_offsets[record->partition]++);
        expect("the size of a record", record->len, load.size);
        rd_kafka_message_destroy(record);
    }
    long took = now_us() - start;

    for (int partition = 0; partition < load.partitions; partition++) rd_kafka_consume_stop(topic, partition);
    free(next_offsets);
    return took;
}

static void read_records(rd_kafka_conf_t *conf, struct load load) {
    // By default, the client pauses for a second when its queue is full, and for half a second at a partition's end.
    set(conf, "fetch.queue.backoff.ms", "1");
    set(conf, "fetch.wait.max.ms", "10");
    set(conf, "enable.auto.offset.store", "false");
    rd_kafka_t *client = new_client(RD_KAFKA_CONSUMER, conf);
    rd_kafka_topic_t *topic = rd_kafka_topic_new(client, load.topic, NULL);
    rd_kafka_queue_t *queue = rd_kafka_queue_new(client);
    check_length(client, load);
    end_line_and_wait();

    long took = read_once(topic, queue, load);
    long passes = 1;
    for (; took < load.duration_us; passes++) {
        check_length(client, load);
        took += read_once(topic, queue, load);
    }
    printf("{\"records\": %ld, \"seconds\": %f}", passes * load.records, took / 1e6);
}

static void set_from_environment(rd_kafka_conf_t *conf) {
    char *lines = getenv("CLIENT_SETTINGS");
    for (char *line; (line = strsep(&lines, "\n")) && *line;) {
        char *name = strsep(&line, "=");
        set(conf, name, line);
    }
}

int main(int count, char **arguments) {
    int has_consumer = count > 1 && !strcmp(arguments[1], "follow");
    int is_writer = has_consumer || (count > 1 && !strcmp(arguments[1], "write"));
    expect("the number of arguments", count - 1, is_writer ? 10 : 7);
    struct load load = {
        .topic = arguments[3],
        .partitions = atoi(arguments[4]),
        .size = atol(arguments[5]),
        .records = atol(arguments[6]),
        .duration_us = atof(arguments[7]) * 1e6,
    };

    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    set(conf, "bootstrap.servers", arguments[2]);
    set(conf, "socket.nagle.disable", "true");
    set(conf, "log_level", "3");
    set_from_environment(conf);
    if (is_writer) {
        struct writer writer = {atol(arguments[8]), atol(arguments[9]), arguments[10], has_consumer};
        write_records(conf, load, writer);
    } else {
        read_records(conf, load);
    }
    end_line_and_wait();
    _Exit(0);
}
