// A storage with an HA lock in etcd, for tests of clusters. It uses the JSON gateway of etcd, and
// leaves it to the SDK to classify errors and to mark writes with an unknown result.

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"strongroom"
	"strongroom/tcp"
)

const (
	dataPrefix = "data/"
	lockPrefix = "lock/"
	// afterAll is greater than every byte of a key, because UTF-8 does not use it.
	afterAll         = "\xff"
	pageMax          = 500
	responseBytesMax = 64 << 20
)

func init() {
	strongroom.Register(func(_ context.Context, settings *strongroom.Settings) (strongroom.Opened, error) {
		address, err := settings.Require("address")
		if err != nil {
			return strongroom.Opened{}, err
		}
		return strongroom.Opened{Storage: etcd{address}, Lock: etcd{address}}, settings.Finish()
	})
}

func main() {}

type etcd struct {
	address string
}

type object = map[string]any

// response has the fields of all responses of etcd that this plugin reads.
type response struct {
	Header struct{ Revision string }
	Kvs    []struct {
		Key, Value []byte
		Revision   strongroom.Version `json:"mod_revision"`
	}
	More, Succeeded bool
	Responses       []struct {
		Range response `json:"response_range"`
	}
	ID string
}

func (r response) entry() *strongroom.Entry {
	if len(r.Kvs) == 0 {
		return nil
	}
	return &strongroom.Entry{Value: r.Kvs[0].Value, Version: r.Kvs[0].Revision}
}

// call sends one request on a new connection.
func (e etcd) call(ctx context.Context, function string, request object) (answer response, err error) {
	connection, err := tcp.Dial(ctx, "tcp", e.address)
	if err != nil {
		return answer, strongroom.NotApplied(err)
	}
	defer connection.Close()
	body, err := json.Marshal(request)
	if err != nil {
		return answer, err
	}
	var received []byte
	err = tcp.Exchange(ctx, connection, func() error {
		// With HTTP/1.0, the response is not chunked and ends with the connection.
		_, err := fmt.Fprintf(connection, "POST /v3/%s HTTP/1.0\r\ncontent-length: %d\r\n\r\n%s", function, len(body), body)
		if err == nil {
			received, err = io.ReadAll(io.LimitReader(connection, responseBytesMax))
		}
		return err
	})
	if err != nil {
		return answer, err
	}
	head, body, _ := bytes.Cut(received, []byte("\r\n\r\n"))
	if !bytes.HasPrefix(head, []byte("HTTP/1.0 200")) || json.Unmarshal(body, &answer) != nil {
		return answer, strongroom.Errorf(strongroom.Unavailable, "etcd has not answered the request: %.15q", head)
	}
	return answer, nil
}

func (e etcd) read(ctx context.Context, key string) (*strongroom.Entry, error) {
	answer, err := e.call(ctx, "kv/range", object{"key": []byte(key)})
	return answer.entry(), err
}

// condition converts a check. The version of an entry is its revision in etcd.
func condition(prefix string, check strongroom.Check) object {
	revision, _ := strconv.ParseInt(string(check.Version), 10, 64)
	if !check.Absent && revision <= 0 {
		revision = math.MaxInt64
	}
	return object{"key": []byte(prefix + check.Key), "target": "MOD", "mod_revision": strconv.FormatInt(revision, 10)}
}

func (etcd) Capabilities() strongroom.Capabilities {
	return strongroom.Capabilities{
		Checks: true, MaxBatchOps: 128, MaxBatchBytes: 768 << 10, MaxKeyBytes: 2 << 10, MaxValueBytes: 512 << 10,
	}
}

func (e etcd) Get(ctx context.Context, key string) (*strongroom.Entry, error) {
	return e.read(ctx, dataPrefix+key)
}

func (e etcd) Health(ctx context.Context) error {
	_, err := e.read(ctx, "health")
	return err
}

func (e etcd) List(ctx context.Context, prefix, after string, limit int) (strongroom.Page, error) {
	prefix = dataPrefix + prefix
	start := prefix + after + "\x00"
	if name, _, isSubtree := strings.Cut(after, "/"); isSubtree {
		start = prefix + name + "/" + afterAll
	}
	request := object{"key": []byte(start), "range_end": []byte(prefix + afterAll), "keys_only": true, "limit": pageMax}
	answer, err := e.call(ctx, "kv/range", request)
	var names []string
	for _, found := range answer.Kvs {
		names = append(names, strings.SplitAfterN(string(found.Key[len(prefix):]), "/", 2)[0])
	}
	if names = slices.Compact(names); limit > 0 && len(names) > limit {
		return strongroom.Page{Names: names[:limit], More: true}, err
	}
	return strongroom.Page{Names: names, More: answer.More}, err
}

func (e etcd) Apply(ctx context.Context, checks []strongroom.Check, writes []strongroom.Write) ([]strongroom.Version, error) {
	var conditions, reads, operations []object
	for _, check := range checks {
		conditions = append(conditions, condition(dataPrefix, check))
		reads = append(reads, object{"request_range": object{"key": []byte(dataPrefix + check.Key), "keys_only": true}})
	}
	// etcd refuses a transaction that writes a key twice.
	seen := map[string]bool{}
	for _, write := range slices.Backward(writes) {
		key := []byte(dataPrefix + write.Key)
		if !seen[write.Key] && write.Delete {
			operations = append(operations, object{"request_delete_range": object{"key": key}})
		} else if !seen[write.Key] {
			operations = append(operations, object{"request_put": object{"key": key, "value": write.Value}})
		}
		seen[write.Key] = true
	}
	answer, err := e.call(ctx, "kv/txn", object{"compare": conditions, "success": operations, "failure": reads})
	if err != nil {
		return nil, err
	}
	if !answer.Succeeded {
		return nil, strongroom.CheckFailed(firstFailed(checks, answer))
	}
	versions := make([]strongroom.Version, len(writes))
	for index, write := range writes {
		if !write.Delete {
			versions[index] = strongroom.Version(answer.Header.Revision)
		}
	}
	return versions, nil
}

func firstFailed(checks []strongroom.Check, answer response) int {
	for index, check := range checks {
		var current strongroom.Version
		if entry := answer.Responses[index].Range.entry(); entry != nil {
			current = entry.Version
		}
		if !check.Holds(current) {
			return index
		}
	}
	return -1
}

func (e etcd) Acquire(ctx context.Context, key, owner string, ttl time.Duration) (strongroom.Grant, error) {
	return e.hold(ctx, key, owner, ttl, true)
}

func (e etcd) Renew(ctx context.Context, key, owner string, ttl time.Duration) (strongroom.Grant, error) {
	return e.hold(ctx, key, owner, ttl, false)
}

// hold writes the lock with a new lease. Without the check, a late request could replace a newer lease.
func (e etcd) hold(ctx context.Context, key, owner string, ttl time.Duration, mayBeFree bool) (strongroom.Grant, error) {
	held, err := e.read(ctx, lockPrefix+key)
	if err != nil || held == nil && !mayBeFree || held != nil && string(held.Value) != owner {
		return strongroom.Grant{}, err
	}
	check := strongroom.Check{Key: key, Absent: held == nil}
	if held != nil {
		check.Version = held.Version
	}
	lease, err := e.call(ctx, "lease/grant", object{"TTL": math.Ceil(ttl.Seconds())})
	if err != nil {
		return strongroom.Grant{}, err
	}
	put := object{"request_put": object{"key": []byte(lockPrefix + key), "value": []byte(owner), "lease": lease.ID}}
	answer, err := e.call(ctx, "kv/txn", object{"compare": []object{condition(lockPrefix, check)}, "success": []object{put}})
	return strongroom.Grant{Held: answer.Succeeded, Exclusive: ttl}, err
}

func (e etcd) Release(ctx context.Context, key, owner string) error {
	isOwner := object{"key": []byte(lockPrefix + key), "target": "VALUE", "value": []byte(owner)}
	remove := object{"request_delete_range": object{"key": []byte(lockPrefix + key)}}
	_, err := e.call(ctx, "kv/txn", object{"compare": []object{isOwner}, "success": []object{remove}})
	return err
}
