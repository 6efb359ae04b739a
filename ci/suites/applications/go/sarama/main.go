// The driver for Sarama.
package main

import (
	"context"
	"log"
	"maps"
	"slices"
	"time"

	"github.com/IBM/sarama"

	. "applications/driver"
)

type library struct{}

func main() {
	sarama.Logger = log.Default()
	Run(library{})
}

func admin() sarama.ClusterAdmin {
	return Must(sarama.NewClusterAdmin(Brokers(), newConfig()))
}

func (library) Producer(topic, codec string) Send {
	config := newConfig()
	config.Producer.Return.Successes = true // required by SyncProducer
	Check(config.Producer.Compression.UnmarshalText([]byte(codec)))
	producer := Must(sarama.NewSyncProducer(Brokers(), config))

	return func(records []Record) error {
		var batch []*sarama.ProducerMessage
		for _, record := range records {
			batch = append(batch, &sarama.ProducerMessage{
				Topic: topic,
				Key:   sarama.StringEncoder(record.Key),
				Value: sarama.StringEncoder(record.Value),
			})
		}
		return producer.SendMessages(batch)
	}
}

func (library) Consume(running context.Context, topic, group string) {
	config := newConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	consumer := Must(sarama.NewConsumerGroup(Brokers(), group, config))
	defer consumer.Close()

	// Consume returns at each rebalance, and when it cannot reach the coordinator.
	for running.Err() == nil {
		if err := consumer.Consume(running, []string{topic}, printer{}); err != nil {
			log.Print(err)
			time.Sleep(RetryPause)
		}
	}
}

type printer struct{}

func (printer) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (printer) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (printer) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for it := range claim.Messages() {
		Print(Record{Partition: it.Partition, Offset: it.Offset, Key: string(it.Key), Value: string(it.Value)})
		session.MarkMessage(it, "")
	}
	return nil
}

func (library) ListBrokers() (addresses []string) {
	brokers, _, err := admin().DescribeCluster()
	Check(err)

	for _, broker := range brokers {
		addresses = append(addresses, broker.Addr())
	}
	return addresses
}

func (library) CreateTopic(topic string, partitions int, setting, value string) {
	details := sarama.TopicDetail{
		NumPartitions:     int32(partitions),
		ReplicationFactor: 3,
		ConfigEntries:     map[string]*string{setting: &value},
	}
	Check(admin().CreateTopic(topic, &details, false))
}

func (library) AlterTopic(topic, setting, value string) {
	changes := map[string]sarama.IncrementalAlterConfigsEntry{
		setting: {Operation: sarama.IncrementalAlterConfigsOperationSet, Value: &value},
	}
	Check(admin().IncrementalAlterConfig(sarama.TopicResource, topic, changes, false))
}

func (library) DescribeTopic(topic string) Topic {
	details := Must(admin().ListTopics())[topic]

	settings := map[string]string{}
	for name, value := range details.ConfigEntries {
		settings[name] = *value
	}
	return Topic{Partitions: int(details.NumPartitions), Settings: settings}
}

func (library) DeleteTopic(topic string) {
	Check(admin().DeleteTopic(topic))
}

func (library) ListGroups() []string {
	return slices.Collect(maps.Keys(Must(admin().ListConsumerGroups())))
}

func (library) DescribeGroup(topic, group string) Group {
	details := Must(admin().DescribeConsumerGroups([]string{group}))[0]

	result := Group{State: details.State, Members: len(details.Members)}
	for _, block := range Must(admin().ListConsumerGroupOffsets(group, nil)).Blocks[topic] {
		result.Committed += block.Offset
	}
	return result
}

func (library) RewindGroup(topic, group string) {
	client := Must(sarama.NewClient(Brokers(), newConfig()))
	offsets := Must(sarama.NewOffsetManagerFromClient(group, client))

	for _, partition := range Must(client.Partitions(topic)) {
		earliest := Must(client.GetOffset(topic, partition, sarama.OffsetOldest))
		Must(offsets.ManagePartition(topic, partition)).ResetOffset(earliest, "")
	}
	offsets.Commit()
}

func (library) DeleteGroup(group string) {
	Check(admin().DeleteConsumerGroup(group))
}
