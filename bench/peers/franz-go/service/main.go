// Sends records as a service does. The program of Milena with the same name describes the arguments.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"peers/fg/security"
)

const keyCount = 100_003

var headers = []kgo.RecordHeader{
	{Key: "traceparent", Value: []byte("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01")},
	{Key: "content-type", Value: []byte("application/json")},
}

var codecs = map[string]kgo.CompressionCodec{"none": kgo.NoCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression()}

func cpuSeconds() float64 {
	var usage syscall.Rusage
	syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
	return float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1e9
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func main() {
	bootstrap := flag.String("bootstrap", "", "")
	topic := flag.String("topic", "", "")
	records := flag.Int("records", 0, "")
	valuesPath := flag.String("values", "", "")
	size := flag.Int("size", 0, "")
	codec := flag.String("codec", "", "")
	tasks := flag.Int("tasks", 1, "")
	noLinger := flag.Bool("no-linger", false, "the tasks use ProduceSync")
	rate := flag.Int("rate", 0, "")
	flag.Parse()

	values, err := os.ReadFile(*valuesPath)
	check(err)
	keys := make([][]byte, keyCount)
	for number := range keys {
		keys[number] = fmt.Appendf(nil, "customer-%d", number)
	}
	record := func(number int) kgo.Record {
		start := number % (len(values) / *size) * *size
		return kgo.Record{Key: keys[number%keyCount], Value: values[start : start+*size], Headers: headers}
	}

	client, err := kgo.NewClient(append(security.Options(),
		kgo.SeedBrokers(strings.Split(*bootstrap, ",")...), kgo.DefaultProduceTopic(*topic),
		kgo.ProducerLinger(5*time.Millisecond), kgo.ProducerBatchCompression(codecs[*codec]))...)
	check(err)
	ctx := context.Background()
	first := record(0)
	check(client.ProduceSync(ctx, &first).FirstErr())

	latencies := make([]time.Duration, *records-1)
	var pending sync.WaitGroup

	// A task reuses its record and its promise, so that the program allocates nothing for a record.
	sendAndAwaitEach := func(task int) {
		results := make(chan error, 1)
		promise := func(_ *kgo.Record, err error) { results <- err }
		var current kgo.Record
		for number := 1 + task; number < *records; number += *tasks {
			sentAt := time.Now()
			current = record(number)
			if *noLinger {
				check(client.ProduceSync(ctx, &current).FirstErr())
			} else {
				client.Produce(ctx, &current, promise)
				check(<-results)
			}
			latencies[number-1] = time.Since(sentAt)
		}
	}

	start, cpuBefore := time.Now(), cpuSeconds()
	if *rate == 0 {
		for task := range *tasks {
			pending.Go(func() { sendAndAwaitEach(task) })
		}
	} else {
		pending.Add(len(latencies))
		for number := 1; number < *records; number++ {
			time.Sleep(time.Duration(number*1000 / *rate)*time.Millisecond - time.Since(start))
			sentAt, current := time.Now(), record(number)
			client.Produce(ctx, &current, func(_ *kgo.Record, err error) {
				check(err)
				latencies[number-1] = time.Since(sentAt)
				pending.Done()
			})
		}
	}
	pending.Wait()
	wall, cpu := time.Since(start).Seconds(), cpuSeconds()-cpuBefore

	// At a fixed rate, the latencies of the first second do not count.
	count := len(latencies)
	latencies = latencies[min(*rate, count/2):]
	slices.Sort(latencies)
	fmt.Printf("{\"ok\":%d,\"rec_per_s\":%f,\"cpu_us_per_rec\":%f,\"p50_ms\":%f,\"p99_ms\":%f}\n",
		count+1, float64(count)/wall, cpu*1e6/float64(count), latencies[len(latencies)/2].Seconds()*1e3, latencies[len(latencies)*99/100].Seconds()*1e3)
}
