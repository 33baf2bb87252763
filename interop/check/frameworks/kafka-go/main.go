package main

import (
	"context"
	"log"
	"os"
	"slices"
	"strings"

	"github.com/segmentio/kafka-go"
)

func main() {
	ctx, changed := context.Background(), slices.Contains(os.Args, "changed")
	brokers := strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: brokers, GroupID: "copy", Topic: "orders"})
	// Without BatchSize, each call would wait a second for its batch to fill.
	writer := &kafka.Writer{Addr: kafka.TCP(brokers...), Topic: "invoices", BatchSize: 1}
	read := reader.ReadMessage
	if changed {
		read, writer.RequiredAcks = reader.FetchMessage, kafka.RequireAll
	}
	for {
		order, err := read(ctx)
		if err == nil {
			err = writer.WriteMessages(ctx, kafka.Message{Key: order.Key, Value: order.Value})
		}
		if err == nil && changed {
			err = reader.CommitMessages(ctx, order)
		}
		if err != nil {
			log.Fatal(err)
		}
	}
}
