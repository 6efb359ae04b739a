// Delays each packet in netfilter's queue 0, for kernels without netem. The payload stays in the kernel.
//
//   packet_delay MICROSECONDS
//
// Prints a line when it is ready. The messages are those of linux/netfilter/nfnetlink_queue.h.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_queue.h>
#include <linux/netlink.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <time.h>

enum { PACKETS_MAX = 60000, ATTRIBUTES_START = NLMSG_HDRLEN + sizeof(struct nfgenmsg) };

static int netlink;

// The waiting packets, as a ring whose positions wrap around with their type.
static struct {
    uint32_t id;
    long due_us;
} waiting[UINT16_MAX + 1];
static uint16_t oldest, next;

static long now_us(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec * 1000000 + time.tv_nsec / 1000;
}

// Sends a message in which each of the `attributes`, up to a 0, has the same value.
static void send_message(int type, const int *attributes, const void *value, size_t value_bytes) {
    _Alignas(struct nlmsghdr) char message[128] = {0};
    size_t length = ATTRIBUTES_START;
    for (; *attributes; attributes++) {
        *(struct nlattr *)(message + length) = (struct nlattr){NLA_HDRLEN + value_bytes, *attributes};
        memcpy(message + length + NLA_HDRLEN, value, value_bytes);
        length += NLA_HDRLEN + NLA_ALIGN(value_bytes);
    }

    *(struct nlmsghdr *)message = (struct nlmsghdr){length, NFNL_SUBSYS_QUEUE << 8 | type, NLM_F_REQUEST};
    if (send(netlink, message, length, 0) < 0) {
        perror("packet_delay: send");
        exit(1);
    }
}

static void bind_queue(void) {
    netlink = socket(AF_NETLINK, SOCK_RAW, NETLINK_NETFILTER);
    setsockopt(netlink, SOL_SOCKET, SO_RCVBUFFORCE, &(int){32 << 20}, sizeof(int));

    struct nfqnl_msg_config_cmd command = {NFQNL_CFG_CMD_BIND};
    send_message(NFQNL_MSG_CONFIG, (int[]){NFQA_CFG_CMD, 0}, &command, sizeof command);
    struct nfqnl_msg_config_params without_payload = {0, NFQNL_COPY_META};
    send_message(NFQNL_MSG_CONFIG, (int[]){NFQA_CFG_PARAMS, 0}, &without_payload, sizeof without_payload);
    uint32_t queue_length = htonl(PACKETS_MAX);
    send_message(NFQNL_MSG_CONFIG, (int[]){NFQA_CFG_QUEUE_MAXLEN, 0}, &queue_length, sizeof queue_length);
    // Otherwise the kernel would cut large packets into segments.
    uint32_t flags = htonl(NFQA_CFG_F_GSO);
    send_message(NFQNL_MSG_CONFIG, (int[]){NFQA_CFG_FLAGS, NFQA_CFG_MASK, 0}, &flags, sizeof flags);
}

static void wait_for_work(void) {
    struct pollfd readable = {netlink, POLLIN};
    long left_us = waiting[oldest].due_us - now_us();
    if (oldest == next) ppoll(&readable, 1, NULL, NULL);
    else if (left_us > 0) ppoll(&readable, 1, &(struct timespec){left_us / 1000000, left_us % 1000000 * 1000}, NULL);
}

static void receive_packets(long delay_us) {
    _Alignas(struct nlmsghdr) char message[4096];
    while (recv(netlink, message, sizeof message, MSG_DONTWAIT) > 0) {
        if (((struct nlmsghdr *)message)->nlmsg_type != (NFNL_SUBSYS_QUEUE << 8 | NFQNL_MSG_PACKET)) continue;
        // The first attribute begins with the packet's id.
        memcpy(&waiting[next].id, message + ATTRIBUTES_START + NLA_HDRLEN, sizeof(uint32_t));
        waiting[next++].due_us = now_us() + delay_us;
    }
}

// One verdict releases all packets up to its id.
static void release_due_packets(void) {
    struct nfqnl_msg_verdict_hdr verdict = {htonl(NF_ACCEPT), 0};
    for (long now = now_us(); oldest != next && waiting[oldest].due_us <= now; oldest++) verdict.id = waiting[oldest].id;
    if (verdict.id) send_message(NFQNL_MSG_VERDICT_BATCH, (int[]){NFQA_VERDICT_HDR, 0}, &verdict, sizeof verdict);
}

int main(int count, char **arguments) {
    if (count != 2) return fputs("usage: packet_delay MICROSECONDS\n", stderr), 2;
    long delay_us = atol(arguments[1]);
    prctl(PR_SET_TIMERSLACK, 1);
    bind_queue();
    puts("ready");
    fflush(stdout);

    for (;;) {
        wait_for_work();
        receive_packets(delay_us);
        release_due_packets();
    }
}
