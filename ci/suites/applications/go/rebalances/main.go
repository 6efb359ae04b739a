// Measures how long partitions pause when one member joins or leaves a group, for ../../../../benchmarks/rebalances.py.
//
// The arguments are BROKERS, TOPIC, GROUP, and the numbers of members, partitions and rounds. The members use the
// consumer protocol. A producer writes to each partition at a fixed interval. For each join and leave, the program prints as JSON
// the longest time that a record waited in each partition, separately for those that changed their owner.
package main

import (
	"context"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	. "applications/driver"
)

const (
	writeInterval = 200 * time.Millisecond
	// The group counts as stable when no partition has moved for this time, which exceeds all heartbeat intervals.
	quietTime = 7 * time.Second
	// A member learns of a change with its next heartbeat, so the result depends on when in that cycle the change comes.
	// Each round delays its changes by this much more, which spreads five rounds evenly over cycles of 3 s and of 5 s.
	phaseStep = 1200 * time.Millisecond
	nobody    = -1
)

type partition struct {
	owner int
	// The offset after the delivered records. A new owner may repeat some of them.
	next        int64
	longestWait time.Duration
	hasMoved    bool
}

type result struct {
	Event     string    `json:"event"`
	MovedMs   []float64 `json:"moved_ms"`
	UnmovedMs []float64 `json:"unmoved_ms"`
	// From the join or leave until the last partition had its new owner.
	SettledMs float64 `json:"settled_ms"`
}

var (
	topic = os.Args[2]
	// lock guards partitions and lastMove.
	lock       sync.Mutex
	partitions = make([]partition, number(5))
	lastMove   time.Time
)

func number(argument int) int {
	return Must(strconv.Atoi(os.Args[argument]))
}

func main() {
	for index := range partitions {
		partitions[index].owner = nobody
	}
	began := time.Now()
	go produce()
	for id := range number(4) {
		join(id)
	}
	waitUntilStable(began)

	for round := range number(6) {
		var extra *kgo.Client
		delay := time.Duration(round) * phaseStep
		time.Sleep(delay)
		measure("join", func() { extra = join(number(4) + round) })
		time.Sleep(delay)
		measure("leave", extra.Close)
	}
}

func produce() {
	client := Must(kgo.NewClient(kgo.SeedBrokers(Brokers()...), kgo.RecordPartitioner(kgo.ManualPartitioner())))
	for range time.Tick(writeInterval) {
		for index := range partitions {
			client.Produce(context.Background(), &kgo.Record{Topic: topic, Partition: int32(index)}, nil)
		}
	}
}

func join(id int) *kgo.Client {
	client := Must(kgo.NewClient(
		kgo.SeedBrokers(Brokers()...),
		kgo.ConsumerGroup(os.Args[3]),
		kgo.ServerSideBalancer(),
		kgo.ConsumeTopics(topic),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, assigned map[string][]int32) {
			setOwner(assigned[topic], id)
		}),
		kgo.OnPartitionsRevoked(func(ctx context.Context, client *kgo.Client, revoked map[string][]int32) {
			_ = client.CommitUncommittedOffsets(ctx)
			setOwner(revoked[topic], nobody)
		}),
	))
	go consume(client)
	return client
}

func setOwner(indexes []int32, owner int) {
	lock.Lock()
	defer lock.Unlock()
	for _, index := range indexes {
		partitions[index].owner = owner
		partitions[index].hasMoved = true
		lastMove = time.Now()
	}
}

func consume(client *kgo.Client) {
	for {
		fetches := client.PollFetches(context.Background())
		if fetches.IsClientClosed() {
			return
		}
		lock.Lock()
		for record := range fetches.RecordsAll() {
			if it := &partitions[record.Partition]; record.Offset >= it.next {
				it.next = record.Offset + 1
				it.longestWait = max(it.longestWait, time.Since(record.Timestamp))
			}
		}
		lock.Unlock()
	}
}

// waitUntilStable returns when partitions have moved after `since`, all have an owner, and the quiet time has passed.
func waitUntilStable(since time.Time) {
	for isStable := false; !isStable; time.Sleep(100 * time.Millisecond) {
		lock.Lock()
		isStable = lastMove.After(since) && time.Since(lastMove) > quietTime
		for _, it := range partitions {
			isStable = isStable && it.owner != nobody
		}
		lock.Unlock()
	}
}

func measure(event string, change func()) {
	lock.Lock()
	for index := range partitions {
		partitions[index].longestWait = 0
		partitions[index].hasMoved = false
	}
	lock.Unlock()

	began := time.Now()
	change()
	waitUntilStable(began)

	lock.Lock()
	defer lock.Unlock()
	found := result{Event: event, SettledMs: float64(lastMove.Sub(began).Milliseconds())}
	for _, it := range partitions {
		if it.hasMoved {
			found.MovedMs = append(found.MovedMs, float64(it.longestWait.Milliseconds()))
		} else {
			found.UnmovedMs = append(found.UnmovedMs, float64(it.longestWait.Milliseconds()))
		}
	}
	Print(found)
}
