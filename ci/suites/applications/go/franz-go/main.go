// The driver for franz-go.
package main

import (
	"context"
	"fmt"
	"log"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	. "applications/driver"
)

var ctx = context.Background()

var codecs = map[string]kgo.CompressionCodec{
	"none":   kgo.NoCompression(),
	"gzip":   kgo.GzipCompression(),
	"snappy": kgo.SnappyCompression(),
	"lz4":    kgo.Lz4Compression(),
	"zstd":   kgo.ZstdCompression(),
}

type library struct{}

func main() {
	Run(library{})
}

func connect(options ...kgo.Opt) *kgo.Client {
	options = append(options, loginOptions()...)
	return Must(kgo.NewClient(append(options, kgo.SeedBrokers(Brokers()...))...))
}

func admin() *kadm.Client {
	return kadm.NewClient(connect())
}

func (library) Producer(topic, codec string) Send {
	client := connect(kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(codecs[codec]))

	return func(records []Record) error {
		var batch []*kgo.Record
		for _, record := range records {
			batch = append(batch, kgo.KeyStringRecord(record.Key, record.Value))
		}
		return client.ProduceSync(ctx, batch...).FirstErr()
	}
}

func (library) Consume(running context.Context, topic, group string) {
	client := connect(kgo.ConsumeTopics(topic), kgo.ConsumerGroup(group))
	defer client.Close()

	for running.Err() == nil {
		fetches := client.PollFetches(running)
		for _, failure := range fetches.Errors() {
			log.Print(failure.Err)
		}
		for _, it := range fetches.Records() {
			Print(Record{Partition: it.Partition, Offset: it.Offset, Key: string(it.Key), Value: string(it.Value)})
		}
	}
}

func (library) ListBrokers() (addresses []string) {
	for _, broker := range Must(admin().ListBrokers(ctx)) {
		addresses = append(addresses, fmt.Sprintf("%s:%d", broker.Host, broker.Port))
	}
	return addresses
}

func (library) CreateTopic(topic string, partitions int, setting, value string) {
	Must(admin().CreateTopic(ctx, int32(partitions), 3, map[string]*string{setting: &value}, topic))
}

func (library) AlterTopic(topic, setting, value string) {
	changes := []kadm.AlterConfig{{Op: kadm.SetConfig, Name: setting, Value: &value}}
	Check(Must(admin().AlterTopicConfigs(ctx, changes, topic))[0].Err)
}

func (library) DescribeTopic(topic string) Topic {
	details := Must(admin().ListTopics(ctx, topic))[topic]
	Check(details.Err)

	settings := map[string]string{}
	for _, setting := range Must(admin().DescribeTopicConfigs(ctx, topic))[0].Configs {
		settings[setting.Key] = setting.MaybeValue()
	}
	return Topic{Partitions: len(details.Partitions), Settings: settings}
}

func (library) DeleteTopic(topic string) {
	Must(admin().DeleteTopic(ctx, topic))
}

func (library) ListGroups() []string {
	return Must(admin().ListGroups(ctx)).Groups()
}

func (library) DescribeGroup(topic, group string) Group {
	details := Must(admin().DescribeGroups(ctx, group))[group]
	Check(details.Err)

	result := Group{State: details.State, Members: len(details.Members)}
	for _, offset := range Must(admin().FetchOffsets(ctx, group))[topic] {
		result.Committed += offset.At
	}
	return result
}

func (library) RewindGroup(topic, group string) {
	earliest := Must(admin().ListStartOffsets(ctx, topic))
	Check(admin().CommitAllOffsets(ctx, group, earliest.Offsets()))
}

func (library) DeleteGroup(group string) {
	Must(admin().DeleteGroup(ctx, group))
}
