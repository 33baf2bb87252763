package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// member reads in a group until its input ends. src/bin/interop/mixed_group/history.rs describes the output.
func member(bootstrap []string, topic, group, protocol string) error {
	numbers := func(partitions map[string][]int32) string { return strings.Trim(fmt.Sprint(partitions[topic]), "[]") }
	revoked := func(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
		fmt.Println("revoked", numbers(partitions))
	}
	protocols := map[string]kgo.Opt{
		"range":              kgo.Balancers(kgo.RangeBalancer()),
		"cooperative-sticky": kgo.Balancers(kgo.CooperativeStickyBalancer()),
		"consumer":           kgo.ServerSideBalancer(),
	}
	client, err := kgo.NewClient(
		protocols[protocol],
		kgo.SeedBrokers(bootstrap...),
		kgo.ConsumeTopics(topic),
		kgo.ConsumerGroup(group),
		kgo.SessionTimeout(10*time.Second),
		kgo.HeartbeatInterval(500*time.Millisecond),
		kgo.DisableAutoCommit(),
		kgo.BlockRebalanceOnPoll(),
		kgo.OnPartitionsAssigned(func(_ context.Context, client *kgo.Client, partitions map[string][]int32) {
			fmt.Println("assigned", generation(client), numbers(partitions))
		}),
		kgo.OnPartitionsRevoked(revoked),
		kgo.OnPartitionsLost(revoked),
	)
	if err != nil {
		return err
	}
	go func() {
		for {
			pollAndCommit(client)
		}
	}()
	_, err = io.Copy(io.Discard, os.Stdin)
	return err
}

func pollAndCommit(client *kgo.Client) {
	defer client.AllowRebalance()
	fetches := client.PollFetches(context.Background())
	fetches.EachError(func(_ string, _ int32, err error) { fmt.Fprintln(os.Stderr, err) })
	next := map[int32]int64{}
	fetches.EachRecord(func(record *kgo.Record) {
		fmt.Println("consumed", record.Partition, record.Offset, string(record.Value))
		next[record.Partition] = record.Offset + 1
	})
	before := generation(client)
	if err := client.CommitRecords(context.Background(), fetches.Records()...); err != nil {
		fmt.Fprintln(os.Stderr, "not committed:", err)
		return
	}
	for partition, offset := range next {
		fmt.Println("committed", before, generation(client), partition, offset)
	}
}

func generation(client *kgo.Client) int32 {
	_, generation := client.GroupMetadata()
	return generation
}
