package main

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/hashicorp/vault/sdk/framework"
	"github.com/hashicorp/vault/sdk/logical"
)

// script returns the response and the error that the JSON text in the parameter "value" describes.
func script(_ context.Context, _ *logical.Request, fields *framework.FieldData) (*logical.Response, error) {
	var wanted struct {
		Response *logical.Response
		Error    string
		Code     int
	}
	if err := json.Unmarshal([]byte(fields.Get("value").(string)), &wanted); err != nil {
		return nil, err
	}
	switch {
	case wanted.Code != 0:
		return wanted.Response, logical.CodedError(wanted.Code, wanted.Error)
	case wanted.Error != "":
		return wanted.Response, errors.New(wanted.Error)
	}
	return wanted.Response, nil
}

// describe returns the fields of a request. For a random value, it only reports whether it is set.
func describe(r *logical.Request) data {
	facts := data{
		"id": r.ID != "", "operation": r.Operation, "path": r.Path, "headers": r.Headers,
		"accessor": r.ClientTokenAccessor != "", "name": r.DisplayName, "entity": r.EntityID != "",
		"mount": r.MountPoint, "type": r.MountType, "wrap": r.WrapInfo, "uses": r.ClientTokenRemainingUses,
		"override": r.PolicyOverride, "open": r.Unauthenticated,
	}
	if len(r.Data) > 0 {
		facts["data"] = r.Data
	}
	if c := r.Connection; c != nil {
		facts["connection"] = c.RemoteAddr
		if s := c.ConnState; s != nil {
			facts["tls"] = data{"version": s.Version, "suite": s.CipherSuite, "name": s.ServerName, "certificates": len(s.PeerCertificates)}
		}
	}
	if s := r.Secret; s != nil {
		facts["secret"] = data{"internal": s.InternalData, "id": s.LeaseID, "increment": s.Increment, "ttl": s.TTL, "max": s.MaxTTL}
	}
	if a := r.Auth; a != nil {
		facts["auth"] = data{
			"internal": a.InternalData, "name": a.DisplayName, "policies": a.Policies, "token_policies": a.TokenPolicies,
			"metadata": a.Metadata, "token": a.ClientToken, "accessor": a.Accessor != "", "entity": a.EntityID != "",
			"increment": a.Increment, "ttl": a.TTL, "max": a.MaxTTL, "uses": a.NumUses, "type": a.TokenType,
			"no_default": a.NoDefaultPolicy, "alias": a.Alias.GetName(), "custom": a.Alias.GetCustomMetadata(),
		}
	}
	return facts
}

// mirror returns the description of a request or of a renewal.
func mirror(_ context.Context, r *logical.Request, _ *framework.FieldData) (*logical.Response, error) {
	return &logical.Response{Data: describe(r), Secret: r.Secret, Auth: r.Auth, Warnings: []string{"mirrored"}}, nil
}

// record stores the description of a request in the key "seen".
func record(ctx context.Context, r *logical.Request) error {
	text, err := json.Marshal(describe(r))
	return errors.Join(err, put(ctx, r, "seen", string(text)))
}

// checked returns a path that records its existence checks.
func checked() *framework.Path {
	p := path("checked", mirror)
	p.Callbacks[logical.CreateOperation] = mirror
	p.ExistenceCheck = func(ctx context.Context, r *logical.Request, _ *framework.FieldData) (bool, error) {
		// Vault sets this name only after the check.
		r.DisplayName = ""
		return false, record(ctx, r)
	}
	return p
}
