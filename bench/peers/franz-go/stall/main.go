// Starts a goroutine with ProduceSync for each record, at a fixed rate. The program of Milena with
// the same name describes the arguments and the output.
package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const late = time.Second

func main() {
	records, _ := strconv.Atoi(os.Args[3])
	rate, _ := strconv.Atoi(os.Args[4])
	size, _ := strconv.Atoi(os.Args[5])
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(os.Args[1], ",")...),
		kgo.DefaultProduceTopic(os.Args[2]), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		panic(err)
	}
	value := make([]byte, size)

	var acknowledged, failed, behindUntilMs atomic.Int64
	var pending sync.WaitGroup
	start := time.Now()
	for number := range records {
		dueAt := start.Add(time.Duration(number*1000/rate) * time.Millisecond)
		time.Sleep(time.Until(dueAt))
		pending.Go(func() {
			record := kgo.Record{Key: binary.BigEndian.AppendUint64(nil, uint64(number)), Value: value}
			err := client.ProduceSync(context.Background(), &record).FirstErr()
			if err == nil {
				acknowledged.Add(1)
			} else {
				failed.Add(1)
			}
			if err != nil || time.Since(dueAt) > late {
				behindUntilMs.Store(time.Now().UnixMilli())
			}
		})
	}
	pending.Wait()

	fmt.Printf("{\"ok\":%d,\"err\":%d,\"behind_until_ms\":%d}\n",
		acknowledged.Load(), failed.Load(), behindUntilMs.Load())
}
