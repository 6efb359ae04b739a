// The driver for kafka-go.
package main

import (
	"context"
	"fmt"
	"log"

	"github.com/segmentio/kafka-go"

	. "applications/driver"
)

var ctx = context.Background()

type library struct{}

func main() {
	Run(library{})
}

func admin() *kafka.Client {
	return &kafka.Client{Addr: kafka.TCP(Brokers()...)}
}

func partitionsOf(topic string) (ids []int) {
	details := Must(admin().Metadata(ctx, &kafka.MetadataRequest{Topics: []string{topic}})).Topics[0]
	Check(details.Error)

	for _, partition := range details.Partitions {
		ids = append(ids, partition.ID)
	}
	return ids
}

func (library) Producer(topic, codec string) Send {
	writer := kafka.Writer{
		Addr:  kafka.TCP(Brokers()...),
		Topic: topic,
		// By default, the writer waits for no acknowledgement, and so loses records when any broker dies.
		RequiredAcks: kafka.RequireAll,
	}
	Check(writer.Compression.UnmarshalText([]byte(codec)))

	return func(records []Record) error {
		var batch []kafka.Message
		for _, record := range records {
			batch = append(batch, kafka.Message{Key: []byte(record.Key), Value: []byte(record.Value)})
		}
		return writer.WriteMessages(ctx, batch...)
	}
}

func (library) Consume(running context.Context, topic, group string) {
	config := kafka.ReaderConfig{Brokers: Brokers(), Topic: topic, GroupID: group, ErrorLogger: log.Default()}
	reader := kafka.NewReader(config)
	defer reader.Close()

	// ReadMessage would drop a record whose commit fails.
	for running.Err() == nil {
		it, err := reader.FetchMessage(running)
		if err != nil {
			log.Print(err)
			continue
		}

		Print(Record{Partition: int32(it.Partition), Offset: it.Offset, Key: string(it.Key), Value: string(it.Value)})
		if err := reader.CommitMessages(running, it); err != nil {
			log.Print(err)
		}
	}
}

func (library) ListBrokers() (addresses []string) {
	for _, broker := range Must(admin().Metadata(ctx, &kafka.MetadataRequest{})).Brokers {
		addresses = append(addresses, fmt.Sprintf("%s:%d", broker.Host, broker.Port))
	}
	return addresses
}

func (library) CreateTopic(topic string, partitions int, setting, value string) {
	request := kafka.CreateTopicsRequest{Topics: []kafka.TopicConfig{{
		Topic:             topic,
		NumPartitions:     partitions,
		ReplicationFactor: 3,
		ConfigEntries:     []kafka.ConfigEntry{{ConfigName: setting, ConfigValue: value}},
	}}}
	Check(Must(admin().CreateTopics(ctx, &request)).Errors[topic])
}

func (library) AlterTopic(topic, setting, value string) {
	request := kafka.IncrementalAlterConfigsRequest{Resources: []kafka.IncrementalAlterConfigsRequestResource{{
		ResourceType: kafka.ResourceTypeTopic,
		ResourceName: topic,
		Configs:      []kafka.IncrementalAlterConfigsRequestConfig{{Name: setting, Value: value}},
	}}}
	Check(Must(admin().IncrementalAlterConfigs(ctx, &request)).Resources[0].Error)
}

func (library) DescribeTopic(topic string) Topic {
	request := kafka.DescribeConfigsRequest{Resources: []kafka.DescribeConfigRequestResource{{
		ResourceType: kafka.ResourceTypeTopic,
		ResourceName: topic,
	}}}

	settings := map[string]string{}
	for _, setting := range Must(admin().DescribeConfigs(ctx, &request)).Resources[0].ConfigEntries {
		settings[setting.ConfigName] = setting.ConfigValue
	}
	return Topic{Partitions: len(partitionsOf(topic)), Settings: settings}
}

func (library) DeleteTopic(topic string) {
	Check(Must(admin().DeleteTopics(ctx, &kafka.DeleteTopicsRequest{Topics: []string{topic}})).Errors[topic])
}

func (library) ListGroups() (names []string) {
	response := Must(admin().ListGroups(ctx, &kafka.ListGroupsRequest{}))
	Check(response.Error)

	for _, group := range response.Groups {
		names = append(names, group.GroupID)
	}
	return names
}

func (library) DescribeGroup(topic, group string) Group {
	details := Must(admin().DescribeGroups(ctx, &kafka.DescribeGroupsRequest{GroupIDs: []string{group}})).Groups[0]
	Check(details.Error)

	result := Group{State: details.GroupState, Members: len(details.Members)}
	for _, partition := range Must(admin().OffsetFetch(ctx, &kafka.OffsetFetchRequest{GroupID: group})).Topics[topic] {
		result.Committed += partition.CommittedOffset
	}
	return result
}

func (library) RewindGroup(topic, group string) {
	query := kafka.ListOffsetsRequest{Topics: map[string][]kafka.OffsetRequest{}}
	for _, partition := range partitionsOf(topic) {
		query.Topics[topic] = append(query.Topics[topic], kafka.FirstOffsetOf(partition))
	}

	commit := kafka.OffsetCommitRequest{GroupID: group, GenerationID: -1, Topics: map[string][]kafka.OffsetCommit{}}
	for _, found := range Must(admin().ListOffsets(ctx, &query)).Topics[topic] {
		earliest := kafka.OffsetCommit{Partition: found.Partition, Offset: found.FirstOffset}
		commit.Topics[topic] = append(commit.Topics[topic], earliest)
	}

	for _, partition := range Must(admin().OffsetCommit(ctx, &commit)).Topics[topic] {
		Check(partition.Error)
	}
}

func (library) DeleteGroup(group string) {
	Check(Must(admin().DeleteGroups(ctx, &kafka.DeleteGroupsRequest{GroupIDs: []string{group}})).Errors[group])
}
