// Package loglog is a client for LogLog in one file: exact appends, and reads.
// docs/internals/format.md#client-protocol has the rules.
package loglog

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"iter"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"time"
	"unicode/utf8"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	pb "example/loglog/v1"
)

const (
	formatVersion = 2
	headerBytes   = 160
	bodyBytesMax  = 16_777_219
	unansweredMax = 16
)

var dialOptions = []grpc.DialOption{
	grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(18 << 20)),
	grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 5 * time.Second}),
	grpc.WithConnectParams(grpc.ConnectParams{
		Backoff:           backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 2, MaxDelay: time.Second},
		MinConnectTimeout: 5 * time.Second,
	}),
}

// transportCredentials uses mutual TLS if LOGLOG_TLS_CA, LOGLOG_TLS_CERT and LOGLOG_TLS_KEY name files.
func transportCredentials() (credentials.TransportCredentials, error) {
	caPath := os.Getenv("LOGLOG_TLS_CA")
	if caPath == "" {
		return insecure.NewCredentials(), nil
	}
	ca, err := os.ReadFile(caPath)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(ca) {
		return nil, fmt.Errorf("%s has no certificate", caPath)
	}
	own, err := tls.LoadX509KeyPair(os.Getenv("LOGLOG_TLS_CERT"), os.Getenv("LOGLOG_TLS_KEY"))
	if err != nil {
		return nil, err
	}
	return credentials.NewTLS(&tls.Config{RootCAs: roots, Certificates: []tls.Certificate{own}}), nil
}

// Cluster calls the node that can answer: the leader for appends, any node for reads.
// It is for one goroutine at a time.
type Cluster struct {
	addresses   []string
	current     string
	connections map[string]*grpc.ClientConn
}

func NewCluster(addresses []string) *Cluster {
	return &Cluster{addresses: addresses, current: addresses[0], connections: map[string]*grpc.ClientConn{}}
}

// Append appends the entries once, however often it is called with the same key.
func (c *Cluster) Append(ctx context.Context, key string, entries ...[]byte) (*pb.AppendResponse, error) {
	return call(ctx, c, pb.LogLogServiceClient.Append, &pb.AppendRequest{Key: key, Entries: entries})
}

type Entry struct {
	Offset uint64
	Time   time.Time
	Data   []byte
}

// Read returns the entries from offset to the present end of the log, or also all later ones.
func (c *Cluster) Read(ctx context.Context, offset uint64, follow bool) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		end, err := call(ctx, c, pb.LogLogServiceClient.End, &pb.EndRequest{Linearizable: true})
		for err == nil && (follow || offset < end.End) {
			var page *pb.ReadResponse
			request := &pb.ReadRequest{Offset: offset, WaitMs: 5000}
			if page, err = call(ctx, c, pb.LogLogServiceClient.Read, request); err != nil {
				break
			}
			var entries []Entry
			entries, err = entriesOf(page.Batches, offset)
			for _, entry := range entries {
				if entry.Offset < page.GetRecordsEnd() && isRecord(entry.Data) {
					continue
				}
				if !yield(entry, nil) {
					return
				}
			}
			offset = page.Next
		}
		if err != nil {
			yield(Entry{}, err)
		}
	}
}

// isRecord reports whether data has the header of a state machine. Releases before 0.13.0 wrote such records
// between entries.
func isRecord(data []byte) bool {
	if len(data) < 5 || (string(data[:4]) != "LLm1" && string(data[:4]) != "LLa1") {
		return false
	}
	length := int(data[4])
	return length > 0 && length <= 200 && len(data) >= 5+length+13 && utf8.Valid(data[5:5+length])
}

// entriesOf parses a page, and leaves out what is before the offset start. With an error, it returns the
// entries before the batch that it cannot read.
func entriesOf(batches []byte, start uint64) (entries []Entry, err error) {
	for len(batches) > 0 {
		header := batches[:headerBytes]
		offset := binary.LittleEndian.Uint64(header[8:])
		time := time.UnixMilli(int64(binary.LittleEndian.Uint64(header[24:])))
		size := binary.LittleEndian.Uint32(header[32:])
		if binary.LittleEndian.Uint16(header[4:]) != formatVersion || header[7] != 0 {
			return entries, fmt.Errorf("the batch at offset %d is of a later version; upgrade this client", offset)
		}
		body := batches[headerBytes : headerBytes+size]
		batches = batches[headerBytes+size:]
		if crc32.ChecksumIEEE(body) != binary.LittleEndian.Uint32(header[64:]) {
			return entries, fmt.Errorf("the batch at offset %d does not match its checksum", offset)
		}
		if header[6] != 1 {
			continue
		}
		for at := offset + headerBytes; len(body) > 0; {
			end := 4 + binary.LittleEndian.Uint32(body)
			if at >= start {
				entries = append(entries, Entry{at, time, body[4:end]})
			}
			body = body[end:]
			at += uint64(end)
		}
	}
	return entries, nil
}

// call repeats a request that may be repeated, until the context ends.
func call[Request, Response any](
	ctx context.Context, c *Cluster,
	method func(pb.LogLogServiceClient, context.Context, Request, ...grpc.CallOption) (Response, error),
	request Request,
) (response Response, err error) {
	for {
		node, err := c.node()
		if err != nil {
			return response, err
		}
		attempt, cancel := context.WithTimeout(ctx, 10*time.Second)
		response, err = method(node, attempt, request)
		cancel()
		if err == nil || ctx.Err() != nil || !c.recover(err) {
			return response, err
		}
	}
}

func (c *Cluster) node() (pb.LogLogServiceClient, error) {
	if c.connections[c.current] == nil {
		security, err := transportCredentials()
		if err != nil {
			return nil, err
		}
		options := append([]grpc.DialOption{grpc.WithTransportCredentials(security)}, dialOptions...)
		connection, err := grpc.NewClient(c.current, options...)
		if err != nil {
			return nil, err
		}
		c.connections[c.current] = connection
	}
	return pb.NewLogLogServiceClient(c.connections[c.current]), nil
}

// recover chooses a node for the next attempt. It returns false if that would fail, too.
func (c *Cluster) recover(err error) bool {
	detail := DetailOf(err)
	if detail.GetRetry() == pb.Retry_RETRY_NO || status.Code(err) == codes.Unimplemented {
		return false
	}
	next := (slices.Index(c.addresses, c.current) + 1) % len(c.addresses)
	c.current = cmp.Or(detail.GetLeader().GetAddress(), c.addresses[next])
	time.Sleep(100 * time.Millisecond)
	return true
}

// DetailOf returns what a node said about the failure, or nil if it comes from gRPC.
func DetailOf(err error) *pb.ErrorDetail {
	for _, detail := range status.Convert(err).Details() {
		if detail, ok := detail.(*pb.ErrorDetail); ok {
			return detail
		}
	}
	return nil
}

// Writer appends batches, each exactly once and in order. It keeps a stream to the leader open.
type Writer struct {
	// Last is where this producer's newest batch is, also from earlier processes. Nil if it has none.
	Last *pb.Acknowledgement

	cluster  *Cluster
	producer string
	session  uint64
	epoch    uint64
	ctx      context.Context // ends with the writer
	end      context.CancelCauseFunc
	slots    chan struct{} // holds one item for each unanswered batch

	mutex      sync.Mutex
	sequence   uint64
	unanswered []*Batch              // in order
	requests   chan *pb.WriteRequest // what the open stream sends
}

// Batch is one append of a Writer.
type Batch struct {
	request  *pb.WriteRequest
	answered chan struct{}
	place    *pb.Acknowledgement
	err      error
}

// Wait returns where the batch is in the log.
func (b *Batch) Wait() (*pb.Acknowledgement, error) {
	<-b.answered
	return b.place, b.err
}

// NewWriter returns when the leader has welcomed the writer. The name of the producer may be empty.
func NewWriter(addresses []string, producer string) (*Writer, error) {
	ctx, end := context.WithCancelCause(context.Background())
	w := &Writer{
		cluster: NewCluster(addresses), producer: producer, session: 1 + rand.Uint64N(1<<53-1),
		ctx: ctx, end: end, slots: make(chan struct{}, unansweredMax),
	}
	welcomed := make(chan struct{})
	go w.run(welcomed)
	select {
	case <-welcomed:
		return w, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// Append sends a batch. It waits while 16 batches have no answer.
func (w *Writer) Append(entries ...[]byte) (*Batch, error) {
	var body []byte
	for _, entry := range entries {
		body = binary.LittleEndian.AppendUint32(body, uint32(len(entry)))
		body = append(body, entry...)
	}
	if len(body) > bodyBytesMax {
		return nil, fmt.Errorf("a batch has at most %d bytes, got %d", bodyBytesMax, len(body))
	}
	select {
	case w.slots <- struct{}{}:
	case <-w.ctx.Done():
	}
	w.mutex.Lock()
	defer w.mutex.Unlock()
	if w.ctx.Err() != nil {
		return nil, context.Cause(w.ctx)
	}
	w.sequence++
	message := &pb.WriteRequest_Batch{Batch: &pb.WriteBatch{Sequence: w.sequence, Body: body}}
	batch := &Batch{request: &pb.WriteRequest{Message: message}, answered: make(chan struct{})}
	w.unanswered = append(w.unanswered, batch)
	if w.requests != nil {
		w.requests <- batch.request
	}
	return batch, nil
}

// Close waits until every batch is answered. It returns the error that has ended the writer, if any.
func (w *Writer) Close() error {
	for range unansweredMax {
		select {
		case w.slots <- struct{}{}:
		case <-w.ctx.Done():
			return context.Cause(w.ctx)
		}
	}
	w.end(errors.New("the writer is closed"))
	return nil
}

// run opens one stream after the other until the writer ends.
func (w *Writer) run(welcomed chan struct{}) {
	err := w.stream(welcomed)
	for w.ctx.Err() == nil && w.cluster.recover(err) {
		err = w.stream(welcomed)
	}
	w.mutex.Lock()
	defer w.mutex.Unlock()
	w.end(err)
	for _, batch := range w.unanswered {
		batch.err = err // the batch may be in the log or not
		close(batch.answered)
	}
}

// stream sends everything that is unanswered, and then what is appended, until the stream ends.
func (w *Writer) stream(welcomed chan struct{}) error {
	node, err := w.cluster.node()
	if err != nil {
		return err
	}
	stream, err := node.Write(w.ctx)
	if err != nil {
		return err
	}
	requests := make(chan *pb.WriteRequest, 1+unansweredMax)
	defer close(requests)
	defer w.setRequests(nil)
	go func() {
		for request := range requests {
			_ = stream.Send(request) // Recv returns the reason if this fails
		}
	}()
	hello := &pb.WriteHello{
		Versions: &pb.VersionRange{Min: 1, Max: 1},
		Producer: w.producer, Session: w.session, Epoch: w.epoch,
	}
	requests <- &pb.WriteRequest{Message: &pb.WriteRequest_Hello{Hello: hello}}
	for {
		response, err := stream.Recv()
		if err != nil {
			return err
		}
		if welcome := response.GetWelcome(); welcome != nil {
			if w.epoch == 0 {
				w.Last = welcome.Last
				close(welcomed)
			}
			w.epoch = welcome.Epoch
			w.setRequests(requests)
		}
		for _, place := range response.GetAcknowledged().GetItems() {
			w.answer(place, nil)
		}
		if rejected := response.GetRejected(); rejected != nil {
			w.answer(nil, fmt.Errorf("%s: %s", rejected.Error.Code, rejected.Error.Message))
		}
	}
}

// setRequests makes a stream the one that batches are sent on, from the first unanswered one.
func (w *Writer) setRequests(requests chan *pb.WriteRequest) {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	w.requests = requests
	if requests != nil {
		for _, batch := range w.unanswered {
			requests <- batch.request
		}
	}
}

// answer ends the oldest unanswered batch: answers come in the order of the batches.
func (w *Writer) answer(place *pb.Acknowledgement, err error) {
	w.mutex.Lock()
	batch := w.unanswered[0]
	w.unanswered = w.unanswered[1:]
	w.mutex.Unlock()
	batch.place, batch.err = place, err
	close(batch.answered)
	<-w.slots
}
