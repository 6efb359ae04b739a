// Runs thousands of franz-go consumers in groups of ten, for ../../../size/test_idle_members.py. librdkafka would need
// six threads for each.
//
// The arguments are BROKERS, TOPIC and the number of members. For each line of its input, the program prints as JSON how
// many members have a partition ("assigned"), and how many have received each value.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	. "applications/driver"
)

const (
	membersPerGroup = 10
	startInterval   = 5 * time.Millisecond
)

type member struct {
	partitions int
	values     map[string]bool
}

// lock guards all members.
var lock sync.Mutex

func main() {
	members := make([]*member, Must(strconv.Atoi(os.Args[3])))
	for number := range members {
		members[number] = &member{values: map[string]bool{}}
		go members[number].run(fmt.Sprintf("idle-%d", number/membersPerGroup))
		time.Sleep(startInterval)
	}

	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		fmt.Println(string(Must(json.Marshal(census(members)))))
	}
}

func census(members []*member) map[string]int {
	lock.Lock()
	defer lock.Unlock()
	counts := map[string]int{}
	for _, member := range members {
		if member.partitions > 0 {
			counts["assigned"]++
		}
		for value := range member.values {
			counts[value]++
		}
	}
	return counts
}

func (member *member) run(group string) {
	options := []kgo.Opt{
		kgo.SeedBrokers(strings.Split(os.Args[1], ",")...),
		kgo.ConsumerGroup(group),
		kgo.ConsumeTopics(os.Args[2]),
		kgo.OnPartitionsAssigned(member.countPartitions(1)),
		kgo.OnPartitionsRevoked(member.countPartitions(-1)),
		kgo.OnPartitionsLost(member.countPartitions(-1)),
	}
	if login := LoginFromEnvironment(); login != nil {
		password := plain.Auth{User: login.User, Pass: login.Password}
		options = append(options, kgo.DialTLSConfig(login.TLS), kgo.SASL(password.AsMechanism()))
	}

	client := Must(kgo.NewClient(options...))
	for {
		for record := range client.PollFetches(context.Background()).RecordsAll() {
			lock.Lock()
			member.values[string(record.Value)] = true
			lock.Unlock()
		}
	}
}

// countPartitions returns a callback that adds the partitions of a rebalance, multiplied by sign.
func (member *member) countPartitions(sign int) func(context.Context, *kgo.Client, map[string][]int32) {
	return func(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
		lock.Lock()
		defer lock.Unlock()
		member.partitions += sign * len(partitions[os.Args[2]])
	}
}
