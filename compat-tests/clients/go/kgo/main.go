// kgo, the client of franz-go.
package main

import (
	"context"
	"os"
	"time"

	. "clients/contract"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

var codecs = map[string]kgo.CompressionCodec{
	"":       kgo.NoCompression(),
	"none":   kgo.NoCompression(),
	"gzip":   kgo.GzipCompression(),
	"snappy": kgo.SnappyCompression(),
	"lz4":    kgo.Lz4Compression(),
	"zstd":   kgo.ZstdCompression(),
}

func newClient(address string, options ...kgo.Opt) *kgo.Client {
	options = append(options, kgo.SeedBrokers(address))
	if config := TLS(); config != nil {
		options = append(options, kgo.DialTLSConfig(config))
	}
	if HasLogin() {
		options = append(options, kgo.SASL(scram.Auth{User: User, Pass: Password}.AsSha512Mechanism()))
	}
	return Got(kgo.NewClient(options...))
}

type producerKey struct {
	SendOptions
	anyPartition bool
}

type client struct {
	address, topic string
	context        context.Context
	producers      map[producerKey]*kgo.Client
	transactional  *kgo.Client
	// The reader of one partition, its next offset, and records fetched ahead.
	reader    *kgo.Client
	partition int32
	next      int64
	ahead     []*kgo.Record
	admin     *kadm.Client
}

func main() {
	if os.Args[3] == "share" {
		share(os.Args[1], os.Args[2])
		return
	}
	Main(func(address, topic string) Client {
		within, _ := context.WithTimeout(context.Background(), 2*Timeout)
		admin := kadm.NewClient(newClient(address, kgo.MetadataMinAge(100*time.Millisecond)))
		return &client{address: address, topic: topic, context: within, producers: map[producerKey]*kgo.Client{}, admin: admin}
	})
}

func (c *client) producer(it producerKey) *kgo.Client {
	if c.producers[it] == nil {
		options := []kgo.Opt{
			kgo.DefaultProduceTopic(c.topic),
			kgo.ProducerBatchCompression(codecs[it.Codec]),
			kgo.ProducerLinger(50 * time.Millisecond),
		}
		if !it.anyPartition {
			options = append(options, kgo.RecordPartitioner(kgo.ManualPartitioner()))
		}
		if !it.Idempotent {
			options = append(options, kgo.DisableIdempotentWrite())
		}
		c.producers[it] = newClient(c.address, options...)
	}
	return c.producers[it]
}

func (c *client) Send(partition int32, records []Record, with SendOptions) {
	var sent []*kgo.Record
	for _, it := range records {
		record := &kgo.Record{Key: it.Key, Value: it.Value, Partition: partition}
		for _, header := range it.Headers {
			record.Headers = append(record.Headers, kgo.RecordHeader{Key: header.Key, Value: header.Value})
		}
		if it.Timestamp != 0 {
			record.Timestamp = time.UnixMilli(it.Timestamp)
		}
		sent = append(sent, record)
	}
	Must(c.producer(producerKey{with, partition == AnyPartition}).ProduceSync(c.context, sent...).FirstErr())
}

func (c *client) Transact(partition int32, records []Record, commit bool) {
	if c.transactional == nil {
		c.transactional = newClient(
			c.address,
			kgo.DefaultProduceTopic(c.topic),
			kgo.RecordPartitioner(kgo.ManualPartitioner()),
			kgo.TransactionalID(c.topic),
		)
	}
	Must(c.transactional.BeginTransaction())
	for _, it := range records {
		record := &kgo.Record{Key: it.Key, Value: it.Value, Partition: partition}
		Must(c.transactional.ProduceSync(c.context, record).FirstErr())
	}
	Must(c.transactional.EndTransaction(c.context, kgo.TransactionEndTry(commit)))
}

func (c *client) Read(partition int32, offset int64, count int) []Record {
	if c.reader == nil || c.partition != partition || c.next != offset {
		if c.reader != nil {
			c.reader.Close()
		}
		from := map[string]map[int32]kgo.Offset{c.topic: {partition: kgo.NewOffset().At(offset)}}
		c.reader = newClient(c.address, kgo.ConsumePartitions(from), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		c.partition, c.ahead = partition, nil
	}
	for len(c.ahead) < count {
		fetches := c.reader.PollFetches(c.context)
		// Fetch errors of a stopped broker are ignored: the client retries by itself.
		Must(c.context.Err())
		c.ahead = append(c.ahead, fetches.Records()...)
	}
	var seen []Record
	for _, it := range c.ahead[:count] {
		record := Record{Key: it.Key, Value: it.Value, Timestamp: it.Timestamp.UnixMilli(), Offset: it.Offset}
		for _, header := range it.Headers {
			record.Headers = append(record.Headers, Header{Key: header.Key, Value: header.Value})
		}
		seen = append(seen, record)
	}
	c.ahead, c.next = c.ahead[count:], seen[count-1].Offset+1
	return seen
}

func (c *client) Ends(partition int32) (int64, int64) {
	low, _ := Got(c.admin.ListStartOffsets(c.context, c.topic)).Lookup(c.topic, partition)
	high, _ := Got(c.admin.ListEndOffsets(c.context, c.topic)).Lookup(c.topic, partition)
	return low.Offset, high.Offset
}

func (c *client) OffsetAt(partition int32, time int64) int64 {
	found, _ := Got(c.admin.ListOffsetsAfterMilli(c.context, time, c.topic)).Lookup(c.topic, partition)
	Must(found.Err)
	// Without such a record, the result is the end offset without a timestamp.
	if found.Timestamp < 0 {
		return -1
	}
	return found.Offset
}

func (c *client) Create(topic string, partitions int, configs map[string]string) {
	values := map[string]*string{}
	for key, value := range configs {
		values[key] = &value
	}
	Must(Got(c.admin.CreateTopic(c.context, int32(partitions), 1, values, topic)).Err)
}

func (c *client) Partitions(topic string) int {
	return len(Got(c.admin.ListTopics(c.context, topic))[topic].Partitions)
}

func (c *client) Config(topic, key string) string {
	described := Got(Got(c.admin.DescribeTopicConfigs(c.context, topic)).On(topic, nil))
	for _, it := range described.Configs {
		if it.Key == key {
			return *it.Value
		}
	}
	return ""
}

func (c *client) Alter(topic, key, value string) {
	change := kadm.AlterConfig{Op: kadm.SetConfig, Name: key, Value: &value}
	for _, it := range Got(c.admin.AlterTopicConfigs(c.context, []kadm.AlterConfig{change}, topic)) {
		Must(it.Err)
	}
}

func (c *client) Grow(topic string, partitions int) {
	Must(Got(c.admin.UpdatePartitions(c.context, partitions, topic)).Error())
}

func (c *client) Drop(topic string) {
	Must(Got(c.admin.DeleteTopic(c.context, topic)).Err)
}

func (c *client) Group(protocol string, leave context.Context) {
	options := []kgo.Opt{
		kgo.ConsumerGroup(c.topic),
		kgo.ConsumeTopics(c.topic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.DisableAutoCommit(),
		kgo.HeartbeatInterval(300 * time.Millisecond),
	}
	if protocol == "consumer" {
		options = append(options, kgo.ServerSideBalancer(), kgo.Balancers(kgo.RangeBalancer()))
	}
	member := newClient(c.address, options...)
	for leave.Err() == nil {
		fetches := member.PollFetches(leave)
		fetches.EachRecord(func(it *kgo.Record) { PrintRecord(it.Partition, it.Offset, it.Value) })
		// After a rebalance, the new owner of the partition reads the records again.
		_ = member.CommitUncommittedOffsets(context.Background())
	}
	member.Close()
}

func (c *client) Close() {
	for _, producer := range c.producers {
		producer.Close()
	}
	if c.transactional != nil {
		c.transactional.Close()
	}
	if c.reader != nil {
		c.reader.Close()
	}
	c.admin.Close()
}
