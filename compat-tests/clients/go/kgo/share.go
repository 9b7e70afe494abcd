package main

import (
	"context"
	"fmt"
	"log"

	"github.com/twmb/franz-go/pkg/kgo"
)

// share runs the scenario of that name.
func share(address, topic string) {
	member := newClient(address, kgo.ShareGroup(topic), kgo.ConsumeTopics(topic))
	defer member.Close()
	for done := map[int64]bool{}; len(done) < 100; {
		fetches := member.PollFetches(context.Background())
		if err := fetches.Err(); err != nil {
			log.Fatal(err)
		}
		fetches.EachRecord(func(it *kgo.Record) {
			status, deliveries := kgo.AckAccept, int32(1)
			switch {
			case it.Offset == 3 && it.DeliveryCount() == 1:
				member.MarkAcks(kgo.AckRelease, it)
				return
			case it.Offset == 3:
				deliveries = 2
			case it.Offset == 7:
				status = kgo.AckReject
			}
			if string(it.Value) != fmt.Sprint("job ", it.Offset) || it.DeliveryCount() != deliveries {
				log.Fatalf("offset %d: got %q in delivery %d", it.Offset, it.Value, it.DeliveryCount())
			}
			member.MarkAcks(status, it)
			done[it.Offset] = true
		})
		if err := member.FlushAcks(context.Background()); err != nil {
			log.Fatal(err)
		}
	}
}
