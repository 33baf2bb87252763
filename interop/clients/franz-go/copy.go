package main

import (
	"context"
	"io"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// copyTopic copies records in transactions until its input ends.
// interop/src/bin/interop/exactly_once/mod.rs describes it.
func copyTopic(bootstrap []string, input, group, output string) error {
	session, err := kgo.NewGroupTransactSession(
		kgo.TransactionalID("FranzGo"),
		kgo.TransactionTimeout(20*time.Second),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.SeedBrokers(bootstrap...),
		kgo.ConsumeTopics(input),
		kgo.ConsumerGroup(group),
		kgo.Balancers(kgo.RangeBalancer()),
		kgo.SessionTimeout(10*time.Second),
		kgo.HeartbeatInterval(500*time.Millisecond),
	)
	if err != nil {
		return err
	}
	go func() {
		io.Copy(io.Discard, os.Stdin)
		os.Exit(0)
	}()
	ctx := context.Background()
	for {
		var copies []*kgo.Record
		session.PollFetches(ctx).EachRecord(func(record *kgo.Record) {
			copies = append(copies, &kgo.Record{Topic: output, Partition: record.Partition, Key: []byte("FranzGo"), Value: record.Value})
		})
		if err := session.Begin(); err != nil {
			return err
		}
		failure := session.ProduceSync(ctx, copies...).FirstErr()
		time.Sleep(300 * time.Millisecond)
		if _, err := session.End(ctx, failure == nil); err != nil {
			return err
		}
	}
}
