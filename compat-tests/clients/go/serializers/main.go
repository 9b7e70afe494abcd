// The schema registry client and the Serde of franz-go; see ../../README.md.
package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
)

type order = map[string]any

func newOrder(writer string, number int) order {
	to, items := map[string]any{"city": "Zürau"}, map[string]any{"tea": 2}
	return order{"number": number, "writer": writer, "to": to, "items": items}
}

var ctx = context.Background()

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func registry(password string) *sr.Client {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(filepath.Join(os.Getenv("OTTLA_CERTIFICATES"), "ca.pem"))))
	trust := sr.DialTLSConfig(&tls.Config{RootCAs: roots})
	return must(sr.NewClient(sr.URLs(os.Args[2]), trust, sr.BasicAuth("alice", password)))
}

// serde returns a Serde for the schema with this id, made only from what the registry answers.
func serde(f format, id int) *sr.Serde {
	client := registry("secret")
	schema := must(client.SchemaByID(ctx, id))
	references := map[string]string{}
	for _, reference := range schema.References {
		references[reference.Name] = must(client.SchemaByVersion(ctx, reference.Subject, reference.Version)).Schema.Schema
	}
	serde := sr.NewSerde()
	serde.Register(id, order{}, f.codec(schema.Schema, references)...)
	return serde
}

func expectStatus(status int, err error) {
	if refusal, ok := errors.AsType[*sr.ResponseError](err); !ok || refusal.StatusCode != status {
		panic(fmt.Sprintf("expected the status %d, got %v", status, err))
	}
}

func write(topic string, f format, writer string) {
	file := func(name string) sr.Schema {
		text := must(os.ReadFile(filepath.Join(os.Getenv("OTTLA_SCHEMAS"), name+"."+f.name)))
		return sr.Schema{Type: f.kind, Schema: string(text)}
	}
	// Node's deserializer needs the full names of Protobuf types.
	ctx := sr.WithParams(ctx, sr.Normalize)
	client, subject, schema := registry("secret"), topic+"-value", file("order")
	address := must(client.CreateSchema(ctx, "go-address-"+f.name, file("address")))
	schema.References = []sr.SchemaReference{{Name: f.reference, Subject: address.Subject, Version: address.Version}}
	_, err := registry("wrong").CreateSchema(ctx, subject, schema)
	expectStatus(401, err)
	_, err = client.LookupSchema(ctx, subject, schema)
	expectStatus(404, err)

	producer := must(kgo.NewClient(kgo.SeedBrokers(os.Args[1]), kgo.DefaultProduceTopic(topic)))
	defer producer.Close()
	for index, version := range []sr.SubjectSchema{
		must(client.CreateSchema(ctx, subject, schema)),
		must(client.LookupSchema(ctx, subject, schema)),
		must(client.CreateSchema(ctx, subject, schema)),
	} {
		if version.Version != 1 {
			panic(fmt.Sprintf("%s has the version %d", subject, version.Version))
		}
		value := must(serde(f, version.ID).Encode(newOrder(writer, index+1)))
		check(producer.ProduceSync(ctx, kgo.SliceRecord(value)).FirstErr())
	}
}

func read(topic string, f format, writer string) {
	consumer := must(kgo.NewClient(kgo.SeedBrokers(os.Args[1]), kgo.ConsumeTopics(topic)))
	defer consumer.Close()
	var records []*kgo.Record
	for len(records) < 3 {
		fetches := consumer.PollFetches(ctx)
		check(fetches.Err())
		records = append(records, fetches.Records()...)
	}
	for index, record := range records {
		id, _, err := new(sr.ConfluentHeader).DecodeID(record.Value)
		check(err)
		var found order
		check(serde(f, id).Decode(record.Value, &found))
		if !bytes.Equal(must(json.Marshal(found)), must(json.Marshal(newOrder(writer, index+1)))) {
			panic(fmt.Sprintf("%s has %v at offset %d", topic, found, index))
		}
	}
}

func main() {
	step := map[string]func(string, format, string){"write": write, "read": read}[os.Args[3]]
	for _, writer := range os.Args[4:] {
		for _, f := range formats {
			fmt.Println(os.Args[3], writer, f.name)
			step(writer+"-"+f.name, f, writer)
		}
	}
}
