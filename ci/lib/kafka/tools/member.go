// A member of a group, with Sarama. ../groups.py describes the arguments and the output.
package main

import (
	"context"
	"fmt"
	"log"
	"math"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/Shopify/sarama"
)

type printer struct{}

func (printer) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (printer) Cleanup(sarama.ConsumerGroupSession) error { return nil }
func (printer) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for record := range claim.Messages() {
		fmt.Println(record.Partition, record.Offset)
		session.MarkMessage(record, "")
	}
	return nil
}

func main() {
	config := sarama.NewConfig()
	config.Version, config.Consumer.Offsets.Initial = sarama.V2_1_0_0, sarama.OffsetOldest
	config.Consumer.Group.Session.Timeout, _ = time.ParseDuration(os.Args[4] + "ms")
	config.Consumer.Group.Heartbeat.Interval = 500 * time.Millisecond
	// Sarama 1.22 sends heartbeats and joins to a dead coordinator again and again. Only a failed commit makes it ask for
	// the new one, and it commits only as long as it has not given up its heartbeats.
	config.Metadata.Retry.Max = math.MaxInt32
	group, err := sarama.NewConsumerGroup(strings.Split(os.Args[1], ","), os.Args[2], config)
	if err != nil {
		log.Fatal(err)
	}
	defer group.Close()
	running, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	for running.Err() == nil {
		if err := group.Consume(running, os.Args[3:4], printer{}); err != nil {
			log.Print(err)
		}
	}
}
