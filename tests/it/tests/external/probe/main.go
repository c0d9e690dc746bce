// A plugin for tests. It shows what it gets from its server, and misbehaves on request.
// With the argument "auth" it is an auth method, and with "database" a database plugin.
package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
	"unsafe"

	"github.com/hashicorp/vault/sdk/framework"
	"github.com/hashicorp/vault/sdk/logical"
	"github.com/hashicorp/vault/sdk/plugin"
)

type data = map[string]any

type probe struct {
	*framework.Backend
	counting sync.Mutex
}

func main() {
	options := &plugin.ServeOpts{BackendFactoryFunc: open}
	// PROBE_START names an action and its value. The plugin starts only if the action succeeds.
	if action, value, _ := strings.Cut(os.Getenv("PROBE_START"), " "); action == "old-sdk" {
		// A plugin from before automatic mutual TLS fails in this way.
		options.TLSProviderFunc = func() (*tls.Config, error) { return nil, errors.New("error parsing wrapping token") }
	} else if err := attempt(action, value); err != nil {
		panic(err)
	}
	if len(os.Args) > 1 && os.Args[1] == "database" {
		serveDatabase()
	} else if err := plugin.ServeMultiplex(options); err != nil {
		os.Exit(1)
	}
}

func open(ctx context.Context, config *logical.BackendConfig) (logical.Backend, error) {
	if config.Config["refuse"] != "" {
		return nil, errors.New("the option refuse is set")
	}
	p := &probe{}
	keys := path("keys/(?P<name>.*)", p.keys)
	keys.ExistenceCheck = func(ctx context.Context, r *logical.Request, _ *framework.FieldData) (bool, error) {
		entry, err := r.Storage.Get(ctx, r.Path)
		return entry != nil, err
	}
	keys.Callbacks[logical.CreateOperation] = p.keys
	p.Backend = &framework.Backend{
		Help:           "A plugin for tests.",
		BackendType:    logical.TypeLogical,
		RunningVersion: os.Getenv("PROBE_VERSION"),
		PathsSpecial:   &logical.Paths{Root: []string{"admin"}, Unauthenticated: []string{"login", "open/*"}},
		Paths: []*framework.Path{
			keys, path("creds", p.issue), path("echo", p.echo), path("admin", p.echo), path("login", p.login),
			path("answer/(?P<name>.+)", p.answer), path("fault/(?P<name>.+)", p.fault), path("try/(?P<name>.+)", try),
			path("(open/)?script/?", script), path("(open/)?mirror", mirror), checked(),
		},
		Secrets:   []*framework.Secret{{Type: "user", Renew: p.renew, Revoke: p.revoke}, {Type: "mirror", Renew: mirror, Revoke: mirror}},
		AuthRenew: p.renewLogin,
		WALRollback: func(_ context.Context, _ *logical.Request, _ string, file any) error {
			return os.Remove(file.(string))
		},
	}
	if len(os.Args) > 1 && os.Args[1] == "auth" {
		p.BackendType = logical.TypeCredential
	}
	return p, p.Setup(ctx, config)
}

func path(pattern string, handler framework.OperationFunc) *framework.Path {
	text := &framework.FieldSchema{Type: framework.TypeString}
	callbacks := map[logical.Operation]framework.OperationFunc{}
	for _, operation := range []logical.Operation{"read", "update", "delete", "list"} {
		callbacks[operation] = handler
	}
	fields := map[string]*framework.FieldSchema{"name": text, "value": text}
	return &framework.Path{Pattern: pattern, Fields: fields, Callbacks: callbacks}
}

func put(ctx context.Context, r *logical.Request, name string, value any) error {
	return r.Storage.Put(ctx, &logical.StorageEntry{Key: "keys/" + name, Value: fmt.Append(nil, value)})
}

func has(ctx context.Context, r *logical.Request, name string) bool {
	entry, _ := r.Storage.Get(ctx, "keys/"+name)
	return entry != nil
}

func (p *probe) keys(ctx context.Context, r *logical.Request, fields *framework.FieldData) (*logical.Response, error) {
	switch r.Operation {
	case logical.ReadOperation:
		entry, err := r.Storage.Get(ctx, r.Path)
		if entry == nil {
			return nil, err
		}
		return &logical.Response{Data: data{"value": string(entry.Value)}}, nil
	case logical.ListOperation:
		names, err := r.Storage.List(ctx, r.Path)
		return logical.ListResponse(names), err
	case logical.DeleteOperation:
		return nil, r.Storage.Delete(ctx, r.Path)
	}
	return nil, put(ctx, r, fields.Get("name").(string), fields.Get("value"))
}

// count adds 1 to the key "count", and returns the new number.
func (p *probe) count(ctx context.Context, r *logical.Request) (string, error) {
	p.counting.Lock()
	defer p.counting.Unlock()
	entry, err := r.Storage.Get(ctx, "keys/count")
	if err != nil {
		return "", err
	}
	number := 0
	if entry != nil {
		number, _ = strconv.Atoi(string(entry.Value))
	}
	return strconv.Itoa(number + 1), put(ctx, r, "count", number+1)
}

func (p *probe) issue(ctx context.Context, r *logical.Request, fields *framework.FieldData) (*logical.Response, error) {
	number, err := p.count(ctx, r)
	if err != nil {
		return nil, err
	}
	response := p.Secret("user").Response(data{"user": "user" + number}, data{"number": number})
	// This folder stands for an account in another system. The revocation removes it.
	if folder := fields.Get("name").(string); folder != "" {
		response.Secret.InternalData["folder"] = folder
		if err := os.Mkdir(folder, 0o700); err != nil {
			return nil, err
		}
	}
	response.Secret.TTL, response.Secret.MaxTTL = time.Hour, 3*time.Hour
	switch fields.Get("value") {
	case "error":
		return response, errors.New("failed")
	case "wait":
		for !has(ctx, r, "go/"+number) && ctx.Err() == nil {
			time.Sleep(20 * time.Millisecond)
		}
	}
	return response, nil
}

func (p *probe) renew(ctx context.Context, r *logical.Request, _ *framework.FieldData) (*logical.Response, error) {
	name := fmt.Sprint("renewed/", r.Secret.InternalData["number"])
	r.Secret.TTL = 5 * time.Minute
	return &logical.Response{Secret: r.Secret}, put(ctx, r, name, r.Secret.Increment)
}

func (p *probe) revoke(ctx context.Context, r *logical.Request, _ *framework.FieldData) (*logical.Response, error) {
	if folder, ok := r.Secret.InternalData["folder"].(string); ok {
		return nil, os.RemoveAll(folder)
	}
	if has(ctx, r, "irrevocable") {
		return nil, errors.New("the revocation is refused")
	}
	return nil, put(ctx, r, fmt.Sprint("revoked/", r.Secret.InternalData["number"]), r.Data["user"])
}

func (p *probe) login(_ context.Context, _ *logical.Request, fields *framework.FieldData) (*logical.Response, error) {
	name := fields.Get("name").(string)
	if name == "" {
		return nil, logical.ErrPermissionDenied
	}
	ttl := time.Hour
	if name == "lasting" {
		ttl = 0
	}
	return &logical.Response{Auth: &logical.Auth{
		DisplayName:  name,
		Policies:     strings.Fields(fields.Get("value").(string)),
		Metadata:     map[string]string{"name": name},
		InternalData: data{"name": name},
		Alias:        &logical.Alias{Name: name},
		GroupAliases: []*logical.Alias{{Name: "staff"}},
		LeaseOptions: logical.LeaseOptions{TTL: ttl, Renewable: true},
	}}, nil
}

func (p *probe) renewLogin(ctx context.Context, r *logical.Request, _ *framework.FieldData) (*logical.Response, error) {
	if entry, err := r.Storage.Get(ctx, fmt.Sprint("keys/blocked/", r.Auth.InternalData["name"])); entry != nil || err != nil {
		return logical.ErrorResponse("blocked"), err
	}
	if r.Auth.InternalData["mirror"] == true {
		response, _ := mirror(ctx, r, nil)
		return response, record(ctx, r)
	}
	// Every second renewal takes the user out of the group.
	r.Auth.GroupAliases = nil
	if r.Auth.InternalData["left"] == true {
		r.Auth.GroupAliases = []*logical.Alias{{Name: "staff"}}
	}
	r.Auth.InternalData["left"] = r.Auth.GroupAliases == nil
	return &logical.Response{Auth: r.Auth}, nil
}

func (p *probe) echo(_ context.Context, r *logical.Request, _ *framework.FieldData) (*logical.Response, error) {
	facts := data{
		"operation": r.Operation, "mount": r.MountPoint, "address": r.Connection.RemoteAddr, "token": r.ClientToken,
		"headers": r.Headers, "ttl": p.System().DefaultLeaseTTL().Seconds(), "pid": os.Getpid(), "env": os.Environ(),
	}
	if r.EntityID != "" {
		entity, err := p.System().EntityInfo(r.EntityID)
		groups, failure := p.System().GroupsForEntity(r.EntityID)
		if err := errors.Join(err, failure); err != nil {
			return nil, err
		}
		facts["alias"], facts["groups"] = entity.Aliases[0].Name, len(groups)
	}
	return &logical.Response{Data: facts, Headers: map[string][]string{"X-Probe": {"1"}}}, nil
}

func (p *probe) answer(ctx context.Context, r *logical.Request, fields *framework.FieldData) (*logical.Response, error) {
	// The benchmark needs a write whose response has a body.
	if name := fields.Get("name").(string); strings.HasPrefix(name, "stored/") {
		return &logical.Response{Data: data{"name": name}}, put(ctx, r, name, fields.Get("value"))
	}
	switch fields.Get("name") {
	case "refusal":
		return logical.ErrorResponse("refused"), nil
	case "error":
		return nil, errors.New("failed")
	case "coded":
		return nil, logical.CodedError(429, "later")
	case "denied":
		return nil, logical.ErrPermissionDenied
	case "warning":
		return &logical.Response{Warnings: []string{"careful"}}, nil
	case "raw":
		return &logical.Response{Data: data{"http_status_code": 201, "http_content_type": "text/plain", "http_raw_body": []byte("raw")}}, nil
	case "password":
		password, err := p.System().GeneratePasswordFromPolicy(ctx, "only-a")
		return &logical.Response{Data: data{"password": password}}, err
	case "wrapped":
		info, err := p.System().ResponseWrapData(ctx, data{"inner": "1"}, time.Minute, false)
		if err != nil {
			return nil, err
		}
		return &logical.Response{Data: data{"token": info.Token}}, nil
	case "unfinished":
		// The rollback of this entry removes a file or an empty folder.
		_, err := framework.PutWAL(ctx, r.Storage, "file", fields.Get("value"))
		return nil, err
	case "escape":
		return nil, put(ctx, r, "../../outside", 1)
	}
	return nil, nil
}

var kept [][]byte

func (p *probe) fault(ctx context.Context, r *logical.Request, fields *framework.FieldData) (*logical.Response, error) {
	if _, err := p.count(ctx, r); err != nil {
		return nil, err
	}
	switch fields.Get("name") {
	case "crash":
		panic("on request")
	case "hang":
		select {}
	case "await-file":
		for syscall.Access(fields.Get("value").(string), syscall.F_OK) != nil {
			time.Sleep(20 * time.Millisecond)
		}
	case "freeze":
		return nil, syscall.Kill(os.Getpid(), syscall.SIGSTOP)
	case "grow":
		for {
			kept = append(kept, []byte(strings.Repeat("x", 1<<20)))
			time.Sleep(time.Millisecond)
		}
	case "flood":
		for range 5000 {
			p.Logger().Error("flood")
			fmt.Println("flood")
		}
	case "huge":
		return &logical.Response{Data: data{"value": strings.Repeat("x", 33<<20)}}, nil
	case "garbage":
		return &logical.Response{Data: data{"http_status_code": "none"}}, nil
	case "token":
		return &logical.Response{Auth: &logical.Auth{Policies: []string{"admin"}}}, nil
	}
	return nil, nil
}

// try does something that a confinement may refuse, and returns the error as data.
func try(_ context.Context, _ *logical.Request, fields *framework.FieldData) (*logical.Response, error) {
	err := attempt(fields.Get("name").(string), fields.Get("value").(string))
	return &logical.Response{Data: data{"result": fmt.Sprint(err)}}, nil
}

func attempt(action, value string) (err error) {
	switch action {
	case "read":
		_, err = os.ReadFile(value)
	case "write":
		err = os.WriteFile(value, nil, 0o600)
	case "truncate":
		_, err = os.OpenFile(value, os.O_RDONLY|os.O_TRUNC, 0)
	case "link":
		err = os.Link(value, os.TempDir()+"/link")
	case "open-for-ioctl":
		_, err = syscall.Open(value, syscall.O_ACCMODE, 0)
	case "ioctl":
		// The request RNDGETENTCNT only reads a number.
		var count int32
		device, _ := syscall.Open("/dev/urandom", syscall.O_RDONLY, 0)
		if _, _, errno := syscall.Syscall(syscall.SYS_IOCTL, uintptr(device), 0x80045200, uintptr(unsafe.Pointer(&count))); errno != 0 {
			err = errno
		}
	case "connect-unix":
		_, err = net.Dial("unix", value)
	case "chmod":
		err = os.Chmod(value, 0o600)
	case "connect":
		_, err = net.Dial("tcp", value)
	case "signal":
		err = syscall.Kill(os.Getppid(), 0)
	case "run":
		err = exec.Command("/bin/true").Run()
	}
	return err
}
