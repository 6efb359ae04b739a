// A worker of the money pipeline with franz-go. ../../../transactions/bank.py describes its task and its arguments.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	. "applications/driver"
)

const commitInterval = 500 * time.Millisecond

var (
	ctx  = context.Background()
	name = os.Args[2]
)

func main() {
	for {
		log.Printf("starting again after: %v", runSession())
	}
}

// runSession returns when an abort cannot repair an error, for example when the producer is fenced.
func runSession() error {
	options := []kgo.Opt{
		kgo.SeedBrokers(Brokers()...),
		kgo.WithLogger(kgo.BasicLogger(os.Stderr, kgo.LogLevelWarn, nil)),
		kgo.DialTimeout(3*time.Second),
		kgo.RequestTimeoutOverhead(2*time.Second),
		kgo.ProduceRequestTimeout(time.Second),
		kgo.MetadataMinAge(250*time.Millisecond),
		kgo.FetchMaxWait(time.Second),
		kgo.TransactionalID(name),
		kgo.TransactionTimeout(5*time.Second),
		kgo.ConsumerGroup("bank"),
		kgo.ConsumeTopics("transfers"),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.SessionTimeout(6*time.Second),
		kgo.RebalanceTimeout(6*time.Second),
		kgo.HeartbeatInterval(time.Second),
	}
	if slices.Contains(os.Args[4:], "consumer") {
		options = append(options, kgo.ServerSideBalancer())
	}
	session := Must(kgo.NewGroupTransactSession(options...))
	defer session.Close()

	for {
		if err := transact(session); err != nil {
			return err
		}
	}
}

func transact(session *kgo.GroupTransactSession) error {
	if err := session.Begin(); err != nil {
		return err
	}

	interval, cancel := context.WithTimeout(ctx, commitInterval)
	defer cancel()

	var failure error
	for interval.Err() == nil && failure == nil {
		fetches := session.PollFetches(interval)
		fetches.EachError(logFetchError)
		failure = session.ProduceSync(ctx, book(fetches.Records())...).FirstErr()
	}
	if failure != nil {
		log.Printf("aborting after: %v", failure)
	}

	// The session also aborts after a rebalance. After any abort, it returns to the committed offsets.
	_, err := session.End(ctx, kgo.TransactionEndTry(failure == nil))
	return err
}

func book(transfers []*kgo.Record) (output []*kgo.Record) {
	for _, transfer := range transfers {
		id := string(transfer.Key)
		fields := strings.Fields(string(transfer.Value))
		payer, payee, amount := fields[0], fields[1], fields[2]

		output = append(output,
			record("entries", payer, id+" -"+amount),
			record("entries", payee, id+" "+amount),
			record("receipts", id, name),
		)
	}
	return output
}

func record(topic, key, value string) *kgo.Record {
	return &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(value)}
}

func logFetchError(_ string, _ int32, err error) {
	if !errors.Is(err, context.DeadlineExceeded) {
		log.Print(err)
	}
}
