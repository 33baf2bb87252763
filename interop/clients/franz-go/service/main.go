// A service on franz-go for `milena check`. interop/check.py describes its arguments and its ledger.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	running, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	note("started")
	options := []kgo.Opt{
		kgo.SeedBrokers(strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")...),
		kgo.ConsumerGroup("billing"),
		kgo.ConsumeTopics("orders"),
	}
	for _, argument := range os.Args[1:] {
		if argument != "DisableIdempotentWrite=false" {
			options = append(options, option(argument))
		}
	}
	if slices.Contains(os.Args, "commit=transaction") {
		billExactlyOnce(running, options)
	} else {
		bill(running, options, slices.Contains(os.Args, "commit=after-work"))
	}
	note("closed")
}

func bill(running context.Context, options []kgo.Opt, commitsAfterWork bool) {
	client, err := kgo.NewClient(options...)
	if err != nil {
		log.Fatal(err)
	}
	ctx := context.Background()
	for running.Err() == nil {
		writeInvoices(client, client.PollFetches(running))
		if commitsAfterWork {
			client.Flush(ctx)
			if err := client.CommitUncommittedOffsets(ctx); err != nil {
				note("error", err)
			}
		}
	}
	client.Flush(ctx)
	client.Close()
}

func billExactlyOnce(running context.Context, options []kgo.Opt) {
	session, err := kgo.NewGroupTransactSession(options...)
	if err != nil {
		log.Fatal(err)
	}
	defer session.Close()
	for running.Err() == nil {
		orders := session.PollFetches(running)
		if err := session.Begin(); err != nil {
			log.Fatal(err)
		}
		note("began")
		writeInvoices(session.Client(), orders)
		isCommitted, err := session.End(context.Background(), kgo.TryCommit)
		if err != nil {
			log.Fatal(err)
		}
		note(map[bool]string{true: "committed", false: "aborted"}[isCommitted])
	}
}

func writeInvoices(client *kgo.Client, orders kgo.Fetches) {
	orders.EachError(func(_ string, _ int32, err error) { note("error", err) })
	orders.EachRecord(func(order *kgo.Record) {
		note("read", string(order.Key), order.Partition, order.Offset)
		client.Produce(context.Background(), &kgo.Record{Topic: "invoices", Key: order.Key, Value: order.Value}, delivered)
	})
}

func delivered(invoice *kgo.Record, err error) {
	if err != nil {
		note("failed", string(invoice.Key), err)
	} else {
		note("acked", string(invoice.Key), invoice.Partition, invoice.Offset)
	}
}

// option reads an argument such as DialTimeout=2s.
func option(argument string) kgo.Opt {
	switch argument {
	case "commit=after-work":
		return kgo.DisableAutoCommit()
	case "commit=transaction":
		return kgo.TransactionalID("billing")
	case "RequiredAcks=LeaderAck":
		return kgo.RequiredAcks(kgo.LeaderAck())
	case "RequiredAcks=AllISRAcks":
		return kgo.RequiredAcks(kgo.AllISRAcks())
	case "DisableIdempotentWrite=true":
		return kgo.DisableIdempotentWrite()
	}
	name, value, _ := strings.Cut(argument, "=")
	duration, err := time.ParseDuration(value)
	option, isKnown := map[string]kgo.Opt{
		"DialTimeout":            kgo.DialTimeout(duration),
		"MetadataMinAge":         kgo.MetadataMinAge(duration),
		"ProduceRequestTimeout":  kgo.ProduceRequestTimeout(duration),
		"RequestTimeoutOverhead": kgo.RequestTimeoutOverhead(duration),
		"RetryBackoffFn":         kgo.RetryBackoffFn(func(int) time.Duration { return duration }),
	}[name]
	if err != nil || !isKnown {
		log.Fatal("invalid argument: ", argument)
	}
	return option
}

func note(words ...any) {
	fmt.Println(append([]any{time.Now().UnixMilli()}, words...)...)
}
