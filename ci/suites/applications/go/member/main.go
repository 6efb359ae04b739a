// A group member with franz-go, as in ../../../fixtures/groups/consumers.py. The extra argument `consumer` selects that
// group protocol, and `client.rack=NAME` a rack.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	. "applications/driver"
)

func main() {
	options := []kgo.Opt{
		kgo.SeedBrokers(Brokers()...),
		kgo.WithLogger(kgo.BasicLogger(os.Stderr, kgo.LogLevelWarn, nil)),
		kgo.ConsumerGroup(os.Args[2]),
		kgo.ConsumeTopics(os.Args[3]),
		kgo.SessionTimeout(time.Duration(Must(strconv.Atoi(os.Args[4]))) * time.Millisecond),
		kgo.HeartbeatInterval(500 * time.Millisecond),
		kgo.AutoCommitInterval(500 * time.Millisecond),
	}
	if slices.Contains(os.Args[5:], "consumer") {
		options = append(options, kgo.ServerSideBalancer())
	}
	for _, argument := range os.Args[5:] {
		if rack, isRack := strings.CutPrefix(argument, "client.rack="); isRack {
			options = append(options, kgo.Rack(rack))
		}
	}
	client := Must(kgo.NewClient(options...))
	defer client.Close()

	running, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	for running.Err() == nil {
		// The client commits a record only after the next poll, so this one must end even if no record arrives.
		poll, cancel := context.WithTimeout(running, 500*time.Millisecond)
		for record := range client.PollFetches(poll).RecordsAll() {
			fmt.Println(record.Partition, record.Offset)
		}
		cancel()
	}
}
