package main

import (
	"context"
	"log"
	"os"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	ctx, changed := context.Background(), slices.Contains(os.Args, "changed")
	brokers := strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.ConsumerGroup("copy"), kgo.ConsumeTopics("orders"))
	must(err)
	for {
		client.PollFetches(ctx).EachRecord(func(order *kgo.Record) {
			invoice := &kgo.Record{Topic: "invoices", Key: order.Key, Value: order.Value}
			client.Produce(ctx, invoice, func(_ *kgo.Record, err error) { must(err) })
		})
		if changed {
			must(client.Flush(ctx))
		}
	}
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
