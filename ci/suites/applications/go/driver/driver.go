// Package driver implements the command line that ../../drivers.py describes, on top of any client library.
package driver

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// RetryPause is how long a driver waits before it repeats a call that its library has given up on.
const RetryPause = 500 * time.Millisecond

type Record struct {
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Key       string `json:"key"`
	Value     string `json:"value"`
}

type Topic struct {
	Partitions int               `json:"partitions"`
	Settings   map[string]string `json:"settings"`
}

type Group struct {
	State   string `json:"state"`
	Members int    `json:"members"`
	// The sum of the committed offsets.
	Committed int64 `json:"committed"`
}

// Send writes records and waits for their acknowledgement.
type Send func([]Record) error

// Library has one method for each command. An unexpected error ends the process.
type Library interface {
	Producer(topic, codec string) Send
	Consume(running context.Context, topic, group string)
	ListBrokers() []string
	CreateTopic(topic string, partitions int, setting, value string)
	AlterTopic(topic, setting, value string)
	DescribeTopic(topic string) Topic
	DeleteTopic(topic string)
	ListGroups() []string
	DescribeGroup(topic, group string) Group
	RewindGroup(topic, group string)
	DeleteGroup(group string)
}

// Brokers returns the bootstrap addresses from the command line.
func Brokers() []string {
	return strings.Split(os.Args[1], ",")
}

// Run executes the command on the command line.
func Run(library Library) {
	args := os.Args[3:]

	switch command := os.Args[2]; command {
	case "produce":
		produce(library.Producer(args[0], args[1]))
	case "consume":
		running, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
		defer stop()
		library.Consume(running, args[0], args[1])
	case "list-brokers":
		Print(library.ListBrokers())
	case "create-topic":
		library.CreateTopic(args[0], Must(strconv.Atoi(args[1])), args[2], args[3])
	case "alter-topic":
		library.AlterTopic(args[0], args[1], args[2])
	case "describe-topic":
		Print(library.DescribeTopic(args[0]))
	case "delete-topic":
		library.DeleteTopic(args[0])
	case "list-groups":
		Print(append([]string{}, library.ListGroups()...))
	case "describe-group":
		Print(library.DescribeGroup(args[0], args[1]))
	case "rewind-group":
		library.RewindGroup(args[0], args[1])
	case "delete-group":
		library.DeleteGroup(args[0])
	default:
		log.Fatalf("unknown command %q", command)
	}
}

func produce(send Send) {
	input := json.NewDecoder(os.Stdin)

	for input.More() {
		var records []Record
		Check(input.Decode(&records))

		for err := send(records); err != nil; err = send(records) {
			log.Printf("sending again after: %v", err)
			time.Sleep(RetryPause)
		}
		Print(len(records))
	}
}

// Print writes one line of JSON. Several goroutines may call it at once.
func Print(value any) {
	fmt.Println(string(Must(json.Marshal(value))))
}

func Check(err error) {
	if err != nil {
		panic(err)
	}
}

func Must[T any](value T, err error) T {
	Check(err)
	return value
}
