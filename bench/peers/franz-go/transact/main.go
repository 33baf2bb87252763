// BOOTSTRAP TOPIC SECONDS: like programs/src/bin/transact.rs.
package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func main() {
	duration, err := time.ParseDuration(os.Args[3] + "s")
	check(err)
	client, err := kgo.NewClient(kgo.SeedBrokers(os.Args[1]), kgo.DefaultProduceTopic(os.Args[2]), kgo.TransactionalID(os.Args[2]),
		// After an error on the new topic, the default of 5 s would use up the whole run.
		kgo.MetadataMinAge(100*time.Millisecond),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(5*time.Millisecond), kgo.ProducerBatchCompression(kgo.NoCompression()))
	check(err)
	ctx, value := context.Background(), make([]byte, 100)
	_, _, err = client.ProducerID(ctx)
	check(err)
	var lines strings.Builder
	var usage syscall.Rusage
	for started := time.Now(); time.Since(started) < duration; {
		check(client.BeginTransaction())
		for i := int32(0); i < 1000; i++ {
			client.Produce(ctx, &kgo.Record{Partition: i % 6, Value: value}, func(_ *kgo.Record, err error) { check(err) })
		}
		queued := time.Since(started).Seconds()
		check(client.Flush(ctx))
		check(client.EndTransaction(ctx, kgo.TryCommit))
		check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
		fmt.Fprintln(&lines, queued, time.Since(started).Seconds(), float64(usage.Utime.Nano()+usage.Stime.Nano())/1e9)
	}
	fmt.Print(lines.String())
}
