// Package contract has the scenarios, shared by all Go clients; see ../../README.md.
package contract

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"reflect"
	"sort"
	"strconv"
	"strings"
	"time"
)

// Timeout is the time limit of each step.
const Timeout = 30 * time.Second

// AnyPartition leaves the choice to the client's default partitioner.
const AnyPartition = int32(-1)

type Header struct {
	Key   string
	Value []byte
}

type Record struct {
	Key, Value []byte
	Headers    []Header
	// Milliseconds since 1970. With 0, the client sets it.
	Timestamp int64
	// Set only in records that were read.
	Offset int64
}

// SendOptions are the settings of the producer.
type SendOptions struct {
	Codec      string
	Idempotent bool
}

// NullIsEmpty is set for a client that returns null as an empty value.
var NullIsEmpty = false

// Client is implemented by each client's program. Errors panic (see Must).
type Client interface {
	Send(partition int32, records []Record, options SendOptions)
	// Transact sends records in a transaction, and commits or aborts it.
	Transact(partition int32, records []Record, commit bool)
	// Read returns only committed records.
	Read(partition int32, offset int64, count int) []Record
	// Ends returns the log start offset and the log end offset.
	Ends(partition int32) (int64, int64)
	// OffsetAt returns the offset of the first record with this timestamp or a later one, or -1.
	OffsetAt(partition int32, time int64) int64
	Create(topic string, partitions int, configs map[string]string)
	// Partitions returns 0 if there is no such topic.
	Partitions(topic string) int
	Config(topic, key string) string
	Alter(topic, key, value string)
	Grow(topic string, partitions int)
	Drop(topic string)
	// Group joins the group with the topic's name until `leave` is cancelled. It prints each record, then commits it.
	Group(protocol string, leave context.Context)
	Close()
}

// User and Password are the login of the scenario `sasl-ssl`.
const User, Password = "alice", "secret"

// HasLogin returns whether the scenario needs a login.
func HasLogin() bool { return os.Args[3] == "sasl-ssl" }

// TLS returns the settings for TLS; nil if the scenario needs none.
func TLS() *tls.Config {
	folder := os.Getenv("OTTLA_CERTIFICATES")
	if folder == "" {
		return nil
	}
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(Got(os.ReadFile(folder + "/ca.pem")))
	if !HasLogin() {
		config.Certificates = []tls.Certificate{Got(tls.LoadX509KeyPair(folder+"/client.pem", folder+"/client-key.pem"))}
	}
	return config
}

// Must panics if there is an error.
func Must(err error) {
	if err != nil {
		panic(err)
	}
}

// Got returns the value of a call, and panics if it failed.
func Got[T any](value T, err error) T {
	Must(err)
	return value
}

// Main runs the scenario given on the command line.
func Main(make func(address, topic string) Client) {
	defer func() {
		if fault := recover(); fault != nil {
			fmt.Fprintf(os.Stderr, "%v\n", fault)
			os.Exit(1)
		}
	}()
	client := make(os.Args[1], os.Args[2])
	run(client, os.Args[2], os.Args[3])
	client.Close()
}

func run(client Client, topic, scenario string) {
	switch scenario {
	case "sasl-ssl", "mtls":
		roundTrip(client, 1, numbered(0, 200), 0, SendOptions{})
	case "none", "gzip", "snappy", "lz4", "zstd":
		roundTrip(client, 1, numbered(0, 200), 0, SendOptions{Codec: scenario})
	case "headers":
		records := numbered(0, 10)
		for i := range records {
			records[i].Headers = []Header{
				{"a", []byte("1")}, {"b", []byte("two")}, {"bytes", []byte{0, 0xff, 0x80}}, {"empty", []byte{}},
			}
		}
		roundTrip(client, 0, records, 0, SendOptions{})
	case "nulls":
		roundTrip(client, 0, []Record{
			{Key: []byte("gone")}, {Value: []byte("value")}, {Key: []byte("empty"), Value: []byte{}},
		}, 0, SendOptions{})
	case "keys":
		keys(client)
	case "time":
		times(client)
	case "admin":
		admin(client, topic+"-made")
	case "large":
		var records []Record
		for _, letter := range []string{"a", "b", "c"} {
			records = append(records, Record{Value: []byte(strings.Repeat(letter, 990_000))})
		}
		roundTrip(client, 2, records, 0, SendOptions{})
	case "batches":
		roundTrip(client, 0, numbered(0, 10_000), 0, SendOptions{Codec: "gzip"})
		first := client.Read(0, 5003, 10)[0]
		same("an offset", int64(5003), first.Offset)
		same("in the middle of a batch", text(5003), first.Value)
	case "idempotent":
		roundTrip(client, 0, numbered(0, 500), 0, SendOptions{Idempotent: true})
	case "transactions":
		transactions(client)
	case "reconnect":
		roundTrip(client, 0, numbered(0, 10), 0, SendOptions{})
		wait()
		roundTrip(client, 0, numbered(10, 20), 10, SendOptions{})
	case "history":
		history(client, os.Args[4:])
	case "group":
		client.Group("classic", leaveSignal())
	case "group-848":
		client.Group("consumer", leaveSignal())
	default:
		panic("there is no scenario " + scenario)
	}
}

var stdin = bufio.NewReader(os.Stdin)

func wait() {
	fmt.Println("ready")
	Got(stdin.ReadString('\n'))
}

// leaveSignal returns a context that is cancelled once stdin has a line.
func leaveSignal() context.Context {
	leave, cancel := context.WithCancel(context.Background())
	go func() {
		stdin.ReadString('\n')
		cancel()
	}()
	return leave
}

// PrintRecord prints a record that a group member has read.
func PrintRecord(partition int32, offset int64, value []byte) {
	fmt.Printf("%d %d %s\n", partition, offset, value)
}

func text(i int) []byte {
	return []byte(fmt.Sprintf("value %d %s", i, strings.Repeat("compressible ", i%20)))
}

func numbered(from, to int) []Record {
	var records []Record
	for i := from; i < to; i++ {
		records = append(records, Record{Key: []byte(fmt.Sprintf("key-%d", i)), Value: text(i)})
	}
	return records
}

func roundTrip(client Client, partition int32, records []Record, first int64, options SendOptions) {
	client.Send(partition, records, options)
	seen := client.Read(partition, first, len(records))
	for i, expected := range records {
		it := seen[i]
		same("an offset", first+int64(i), it.Offset)
		sameBytes(fmt.Sprintf("key at %d", it.Offset), expected.Key, it.Key)
		sameBytes(fmt.Sprintf("value at %d", it.Offset), expected.Value, it.Value)
		same(fmt.Sprintf("headers at %d", it.Offset), len(expected.Headers), len(it.Headers))
		for n, header := range expected.Headers {
			same("a header's key", header.Key, it.Headers[n].Key)
			if !bytes.Equal(header.Value, it.Headers[n].Value) {
				panic(fmt.Sprintf("header %s is %v", header.Key, it.Headers[n].Value))
			}
		}
	}
}

func keys(client Client) {
	client.Send(AnyPartition, numbered(0, 200), SendOptions{})
	var expected, seen []string
	for i := range 200 {
		expected = append(expected, string(text(i)))
	}
	for partition := range int32(4) {
		if low, high := client.Ends(partition); high > low {
			for _, it := range client.Read(partition, low, int(high-low)) {
				seen = append(seen, string(it.Value))
			}
		}
	}
	sort.Strings(expected)
	sort.Strings(seen)
	same("values", expected, seen)
}

func times(client Client) {
	base := time.Now().UnixMilli() - 60_000
	records := numbered(0, 3)
	for i := range records {
		records[i].Timestamp = base + 1000*int64(i)
	}
	client.Send(0, records, SendOptions{})
	var found []int64
	for _, timestamp := range []int64{base, base + 1, base + 2000, base + 2001} {
		found = append(found, client.OffsetAt(0, timestamp))
	}
	same("offsets of times", []int64{0, 1, 2, -1}, found)
	first := client.Read(0, 1, 2)[0]
	same("the offset", int64(1), first.Offset)
	same("the timestamp", base+1000, first.Timestamp)
	same("the record at the time", text(1), first.Value)
}

func transactions(client Client) {
	client.Transact(0, numbered(0, 10), true)
	client.Transact(0, numbered(10, 20), false)
	client.Transact(0, numbered(20, 30), true)
	expected := append(numbered(0, 10), numbered(20, 30)...)
	for i, it := range client.Read(0, 0, len(expected)) {
		sameBytes("a committed record", expected[i].Value, it.Value)
	}
}

// history prints the records of each read, which has the form FROM:COUNT.
func history(client Client, reads []string) {
	for _, read := range reads {
		from, count, _ := strings.Cut(read, ":")
		var offset int64
		if from == "earliest" {
			offset, _ = client.Ends(0)
		} else {
			offset = Got(strconv.ParseInt(from, 10, 64))
		}
		for _, it := range client.Read(0, offset, Got(strconv.Atoi(count))) {
			value := string(it.Value)
			if it.Value == nil || NullIsEmpty && value == "" {
				value = "null"
			}
			fmt.Printf("%d %s %s\n", it.Offset, it.Key, value)
		}
	}
}

func admin(client Client, made string) {
	client.Create(made, 3, map[string]string{"retention.ms": "3600000"})
	eventually(3, func() int { return client.Partitions(made) })
	eventually("3600000", func() string { return client.Config(made, "retention.ms") })
	wait()
	client.Alter(made, "retention.ms", "7200000")
	eventually("7200000", func() string { return client.Config(made, "retention.ms") })
	client.Grow(made, 5)
	eventually(5, func() int { return client.Partitions(made) })
	wait()
	client.Drop(made)
	eventually(0, func() int { return client.Partitions(made) })
}

// eventually retries, because Apache Kafka responds from a metadata image that may be a moment old.
func eventually[T comparable](expected T, look func() T) {
	end := time.Now().Add(10 * time.Second)
	seen := look()
	for seen != expected && time.Now().Before(end) {
		time.Sleep(50 * time.Millisecond)
		seen = look()
	}
	same("the broker's response", expected, seen)
}

func same(what string, expected, seen any) {
	if !reflect.DeepEqual(expected, seen) {
		panic(fmt.Sprintf("%s: expected %.500v, saw %.500v", what, expected, seen))
	}
}

func sameBytes(what string, expected, seen []byte) {
	if !bytes.Equal(expected, seen) || !NullIsEmpty && (expected == nil) != (seen == nil) {
		panic(fmt.Sprintf("%s: expected %.500q (null: %v), saw %.500q (null: %v)", what, expected, expected == nil, seen, seen == nil))
	}
}
