// sarama.
package main

import (
	"context"
	"fmt"
	"time"

	. "clients/contract"

	"github.com/IBM/sarama"
)

var codecs = map[string]sarama.CompressionCodec{
	"":       sarama.CompressionNone,
	"none":   sarama.CompressionNone,
	"gzip":   sarama.CompressionGZIP,
	"snappy": sarama.CompressionSnappy,
	"lz4":    sarama.CompressionLZ4,
	"zstd":   sarama.CompressionZSTD,
}

// newConfig returns the settings with which every client connects. Its own SCRAM would need another module.
func newConfig() *sarama.Config {
	config := sarama.NewConfig()
	config.Net.TLS.Config = TLS()
	config.Net.TLS.Enable = config.Net.TLS.Config != nil
	config.Net.SASL.Enable = HasLogin()
	config.Net.SASL.User, config.Net.SASL.Password = User, Password
	return config
}

type producerKey struct {
	SendOptions
	anyPartition bool
}

type client struct {
	address, topic string
	producers      map[producerKey]sarama.SyncProducer
	transactional  sarama.SyncProducer
	client         sarama.Client
	consumer       sarama.Consumer
	// The reader of one partition, and its next offset.
	reader    sarama.PartitionConsumer
	partition int32
	next      int64
	admin     sarama.ClusterAdmin
}

func main() {
	Main(func(address, topic string) Client {
		config := newConfig()
		config.Consumer.IsolationLevel = sarama.ReadCommitted
		common := Got(sarama.NewClient([]string{address}, config))
		return &client{
			address:   address,
			topic:     topic,
			producers: map[producerKey]sarama.SyncProducer{},
			client:    common,
			consumer:  Got(sarama.NewConsumerFromClient(common)),
			admin:     Got(sarama.NewClusterAdminFromClient(common)),
		}
	})
}

func (c *client) producer(it producerKey) sarama.SyncProducer {
	if c.producers[it] == nil {
		config := newConfig()
		config.Producer.Return.Successes = true
		// A restart of the broker may take longer than the default number of retries.
		config.Producer.Retry.Max = 150
		config.Producer.Retry.Backoff = 200 * time.Millisecond
		config.Metadata.Retry.Max = 150
		config.Metadata.Retry.Backoff = 200 * time.Millisecond
		config.Producer.RequiredAcks = sarama.WaitForAll
		config.Producer.Compression = codecs[it.Codec]
		config.Producer.Flush.Frequency = 50 * time.Millisecond
		config.Producer.Idempotent = it.Idempotent
		if it.Idempotent {
			config.Net.MaxOpenRequests = 1
		}
		if !it.anyPartition {
			config.Producer.Partitioner = sarama.NewManualPartitioner
		}
		c.producers[it] = Got(sarama.NewSyncProducer([]string{c.address}, config))
	}
	return c.producers[it]
}

func (c *client) Send(partition int32, records []Record, with SendOptions) {
	var sent []*sarama.ProducerMessage
	for _, it := range records {
		message := &sarama.ProducerMessage{Topic: c.topic, Partition: partition}
		if it.Key != nil {
			message.Key = sarama.ByteEncoder(it.Key)
		}
		if it.Value != nil {
			message.Value = sarama.ByteEncoder(it.Value)
		}
		for _, header := range it.Headers {
			message.Headers = append(message.Headers, sarama.RecordHeader{Key: []byte(header.Key), Value: header.Value})
		}
		if it.Timestamp != 0 {
			message.Timestamp = time.UnixMilli(it.Timestamp)
		}
		sent = append(sent, message)
	}
	Must(c.producer(producerKey{with, partition == AnyPartition}).SendMessages(sent))
}

func (c *client) Transact(partition int32, records []Record, commit bool) {
	if c.transactional == nil {
		config := newConfig()
		config.Producer.Return.Successes = true
		config.Producer.RequiredAcks = sarama.WaitForAll
		config.Producer.Partitioner = sarama.NewManualPartitioner
		config.Producer.Idempotent = true
		config.Producer.Transaction.ID = c.topic
		config.Net.MaxOpenRequests = 1
		c.transactional = Got(sarama.NewSyncProducer([]string{c.address}, config))
	}
	Must(c.transactional.BeginTxn())
	var sent []*sarama.ProducerMessage
	for _, it := range records {
		key, value := sarama.ByteEncoder(it.Key), sarama.ByteEncoder(it.Value)
		sent = append(sent, &sarama.ProducerMessage{Topic: c.topic, Partition: partition, Key: key, Value: value})
	}
	Must(c.transactional.SendMessages(sent))
	if commit {
		Must(c.transactional.CommitTxn())
	} else {
		Must(c.transactional.AbortTxn())
	}
}

func (c *client) Read(partition int32, offset int64, count int) []Record {
	if c.reader == nil || c.partition != partition || c.next != offset {
		if c.reader != nil {
			Must(c.reader.Close())
		}
		c.reader = Got(c.consumer.ConsumePartition(c.topic, partition, offset))
		c.partition = partition
	}
	var seen []Record
	end := time.After(Timeout)
	for len(seen) < count {
		select {
		case it := <-c.reader.Messages():
			record := Record{Key: it.Key, Value: it.Value, Timestamp: it.Timestamp.UnixMilli(), Offset: it.Offset}
			for _, header := range it.Headers {
				record.Headers = append(record.Headers, Header{Key: string(header.Key), Value: header.Value})
			}
			seen = append(seen, record)
		case <-end:
			panic(fmt.Sprintf("%d of %d records after %v", len(seen), count, Timeout))
		}
	}
	c.next = seen[count-1].Offset + 1
	return seen
}

func (c *client) Ends(partition int32) (int64, int64) {
	low := Got(c.client.GetOffset(c.topic, partition, sarama.OffsetOldest))
	return low, Got(c.client.GetOffset(c.topic, partition, sarama.OffsetNewest))
}

func (c *client) OffsetAt(partition int32, time int64) int64 {
	return Got(c.client.GetOffset(c.topic, partition, time))
}

func (c *client) Create(topic string, partitions int, configs map[string]string) {
	entries := map[string]*string{}
	for key, value := range configs {
		entries[key] = &value
	}
	detail := sarama.TopicDetail{NumPartitions: int32(partitions), ReplicationFactor: 1, ConfigEntries: entries}
	Must(c.admin.CreateTopic(topic, &detail, false))
}

func (c *client) Partitions(topic string) int {
	return int(Got(c.admin.ListTopics())[topic].NumPartitions)
}

func (c *client) Config(topic, key string) string {
	resource := sarama.ConfigResource{Type: sarama.TopicResource, Name: topic, ConfigNames: []string{key}}
	return Got(c.admin.DescribeConfig(resource))[0].Value
}

func (c *client) Alter(topic, key, value string) {
	if !sarama.DefaultVersion.IsAtLeast(sarama.V2_3_0_0) {
		Must(c.admin.AlterConfig(sarama.TopicResource, topic, map[string]*string{key: &value}, false))
		return
	}
	entry := sarama.IncrementalAlterConfigsEntry{Operation: sarama.IncrementalAlterConfigsOperationSet, Value: &value}
	entries := map[string]sarama.IncrementalAlterConfigsEntry{key: entry}
	Must(c.admin.IncrementalAlterConfig(sarama.TopicResource, topic, entries, false))
}

func (c *client) Grow(topic string, partitions int) {
	Must(c.admin.CreatePartitions(topic, int32(partitions), nil, false))
}

func (c *client) Drop(topic string) {
	Must(c.admin.DeleteTopic(topic))
}

func (c *client) Group(_ string, leave context.Context) {
	config := newConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Offsets.AutoCommit.Enable = false
	config.Consumer.Group.Heartbeat.Interval = 300 * time.Millisecond
	member := Got(sarama.NewConsumerGroup([]string{c.address}, c.topic, config))
	for leave.Err() == nil {
		// Consume returns at each rebalance, and must be called again.
		Must(member.Consume(leave, []string{c.topic}, handler{}))
	}
	Must(member.Close())
}

type handler struct{}

func (handler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (handler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (handler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for it := range claim.Messages() {
		PrintRecord(it.Partition, it.Offset, it.Value)
		session.MarkMessage(it, "")
		session.Commit()
	}
	return nil
}

func (c *client) Close() {
	for _, producer := range c.producers {
		Must(producer.Close())
	}
	if c.reader != nil {
		Must(c.reader.Close())
	}
	Must(c.consumer.Close())
	Must(c.client.Close())
}
