// Usage: go run . ADDRESS
//
// Runs dialogues between franz-go and a broker, and prints how each ends.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A run of a dialogue. Its topic, its group and its transactional id have the same name.
type run struct {
	ctx   context.Context
	title string
	name  string
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func outcome(err error) string {
	var refusal *kerr.Error
	switch {
	case err == nil:
		return "ok"
	case errors.As(err, &refusal):
		return refusal.Message
	default:
		return err.Error()
	}
}

func (r run) say(label string, value string) {
	fmt.Printf("%s: %s: %s\n", r.title, label, value)
}

func (r run) options(extra ...kgo.Opt) []kgo.Opt {
	return append([]kgo.Opt{
		kgo.SeedBrokers(os.Args[1]),
		kgo.AllowAutoTopicCreation(),
		kgo.DefaultProduceTopic(r.name),
		kgo.MetadataMinAge(250 * time.Millisecond),
		kgo.FetchMaxWait(250 * time.Millisecond),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
	}, extra...)
}

func (r run) client(extra ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(r.options(extra...)...)
	must(err)
	return client
}

func (r run) send(client *kgo.Client, value string) error {
	return client.ProduceSync(r.ctx, kgo.StringRecord(value)).FirstErr()
}

func (r run) begin(client *kgo.Client, value string) error {
	if err := client.BeginTransaction(); err != nil {
		return err
	}
	return r.send(client, value)
}

func (r run) commit(client *kgo.Client, value string) error {
	if err := r.begin(client, value); err != nil {
		return err
	}
	return client.EndTransaction(r.ctx, kgo.TryCommit)
}

// Returns the records up to the one with the value "end", which it writes first.
func (r run) readToEnd(extra ...kgo.Opt) string {
	client := r.client(append(extra, kgo.ConsumeTopics(r.name))...)
	defer client.Close()
	must(r.send(client, "end"))
	var words []string
	for {
		fetches := client.PollRecords(r.ctx, 1)
		must(fetches.Err())
		for _, record := range fetches.Records() {
			if string(record.Value) == "end" {
				return "[" + strings.Join(words, " ") + "]"
			}
			words = append(words, fmt.Sprintf("%d:%s", record.Offset, record.Value))
		}
	}
}

func groupResumes(r run) {
	producer := r.client()
	for _, value := range []string{"a", "b", "c"} {
		must(r.send(producer, value))
	}
	first := r.client(kgo.ConsumerGroup(r.name), kgo.ConsumeTopics(r.name), kgo.DisableAutoCommit())
	records := first.PollRecords(r.ctx, 1).Records()
	r.say("commit", outcome(first.CommitRecords(r.ctx, records...)))
	first.Close()
	r.say("next member", r.readToEnd(kgo.ConsumerGroup(r.name)))
}

func abortThenCommit(r run) {
	producer := r.client(kgo.TransactionalID(r.name))
	must(r.begin(producer, "aborted"))
	r.say("abort", outcome(producer.EndTransaction(r.ctx, kgo.TryAbort)))
	r.say("next transaction", outcome(r.commit(producer, "next")))
	r.say("read_committed", r.readToEnd())
}

func fencedCommit(r run) {
	first, second := r.client(kgo.TransactionalID(r.name)), r.client(kgo.TransactionalID(r.name))
	must(r.begin(first, "first"))
	r.say("commit of the second", outcome(r.commit(second, "second")))
	r.say("commit of the first", outcome(first.EndTransaction(r.ctx, kgo.TryCommit)))
	r.say("read_committed", r.readToEnd())
}

func timeoutSend(r run) {
	producer := r.client(kgo.TransactionalID(r.name), kgo.TransactionTimeout(2*time.Second))
	must(r.begin(producer, "expired"))
	r.say("read_committed", r.readToEnd())
	// The coordinator completes the transaction after it has written the markers.
	time.Sleep(time.Second)
	r.say("send", outcome(r.send(producer, "late")))
	r.say("abort", outcome(producer.EndTransaction(r.ctx, kgo.TryAbort)))
	r.say("next transaction", outcome(r.commit(producer, "next")))
}

func exactlyOnceCopy(r run) {
	must(r.send(r.client(), "input"))
	session, err := kgo.NewGroupTransactSession(r.options(
		kgo.TransactionalID(r.name), kgo.ConsumerGroup(r.name), kgo.ConsumeTopics(r.name))...)
	must(err)
	for _, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
		input := session.PollRecords(r.ctx, 1).Records()[0]
		must(session.Begin())
		must(r.send(session.Client(), "copy-of-"+string(input.Value)))
		committed, err := session.End(r.ctx, end)
		r.say("end", fmt.Sprintf("%s, committed %t", outcome(err), committed))
	}
	session.Close()
	r.say("next member", r.readToEnd(kgo.ConsumerGroup(r.name)))
}

func play(title string, dialogue func(run)) {
	ctx, cancel := context.WithTimeout(context.Background(), 40*time.Second)
	defer cancel()
	r := run{ctx, title, fmt.Sprintf("%s-%d", title, time.Now().UnixNano())}
	defer func() {
		if failure := recover(); failure != nil {
			r.say("FAILED", fmt.Sprint(failure))
		}
	}()
	dialogue(r)
}

func main() {
	play("group-resumes", groupResumes)
	play("abort-then-commit", abortThenCommit)
	play("fenced-commit", fencedCommit)
	play("timeout-send", timeoutSend)
	play("exactly-once-copy", exactlyOnceCopy)
}
