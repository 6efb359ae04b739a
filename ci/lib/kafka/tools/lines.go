// Writes and reads lines with Sarama. lines.py describes the arguments and the output.
package main

import (
	"bufio"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"

	"github.com/Shopify/sarama"
)

var codecs = map[string]sarama.CompressionCodec{
	"gzip": sarama.CompressionGZIP, "snappy": sarama.CompressionSnappy,
	"lz4": sarama.CompressionLZ4, "zstd": sarama.CompressionZSTD,
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	brokers, topic, config := strings.Split(os.Args[2], ","), os.Args[3], sarama.NewConfig()
	if os.Getenv("DEFAULT_VERSION") == "" {
		config.Version = sarama.V2_1_0_0
	}
	output := bufio.NewWriter(os.Stdout)
	defer output.Flush()
	if os.Args[1] == "read" {
		records := must(must(sarama.NewConsumer(brokers, config)).ConsumePartition(topic, 0, sarama.OffsetOldest))
		for left := must(strconv.Atoi(os.Args[4])); left > 0; left-- {
			record := <-records.Messages()
			fmt.Fprintf(output, "%d %s %s\n", record.Offset, record.Key, record.Value)
		}
		return
	}
	config.Producer.Compression, config.Producer.Return.Successes = codecs[os.Args[4]], true
	var records []*sarama.ProducerMessage
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		key, value := sarama.StringEncoder(strconv.Itoa(len(records))), sarama.StringEncoder(lines.Text())
		records = append(records, &sarama.ProducerMessage{Topic: topic, Key: key, Value: value})
	}
	if err := must(sarama.NewSyncProducer(brokers, config)).SendMessages(records); err != nil {
		log.Fatal(err.(sarama.ProducerErrors)[0])
	}
	for _, record := range records {
		fmt.Fprintln(output, record.Offset)
	}
}
