package kms

import (
	"bytes"
	"context"
	"encoding/binary"
	"slices"
	"strconv"
	"strings"
	"uuid"

	"chancery/audit"
	"chancery/hsmstore/batching"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/hsmstore/versions"
	"chancery/kms/blob"
)

// ActionContentKey records that the caller got the key of a piece of media.
const ActionContentKey = "content-key"

// contentKeySize is the key size of AES-128, the only cipher of Common Encryption.
const contentKeySize = 16

// ContentKey names a key that encrypts media. Policies and the audit log see it as the contexts "content", "kid" and "period".
type ContentKey struct {
	Content string
	ID      uuid.UUID
	Period  uint32
}

func (ck ContentKey) context() map[string]string {
	return map[string]string{"content": ck.Content, "kid": ck.ID.String(), "period": strconv.FormatUint(uint64(ck.Period), 10)}
}

// message returns the input from which the HSM derives the key. Media is kept indefinitely, so it can never change.
func (ck ContentKey) message(key blob.KeyID) []byte {
	length := binary.BigEndian.AppendUint32(nil, uint32(len(ck.Content)))
	period := binary.BigEndian.AppendUint32(nil, ck.Period)
	sum := audit.Digest("content-key", slices.Concat(key[:], length, []byte(ck.Content), ck.ID[:], period))
	return keyuse.DerivationInput(keyuse.DomainNamed, keyuse.DerivationNonce(sum[:20]))
}

// Media derives the keys of encrypted media.
type Media struct{ Service *Service }

// ContentKeys derives 1 to [batching.MaxTogether] keys under one intent, for a caller who has what [Service.DeriveKey] needs.
//
// The key NAME stands for version 1, and NAME.v2 for version 2. It never stands for the current version: after a rotation, a licence server
// would get other keys than the keys that the media was encrypted with.
func (m Media) ContentKeys(ctx context.Context, c Caller, key string, asked []ContentKey) ([][]byte, error) {
	name, version := versions.Split(key)
	if version == 1 {
		name = strings.TrimSuffix(key, ".v1")
	}

	var u *use
	var uses []batching.Use
	for _, ck := range asked {
		var err error
		u, err = prepareRelease(ctx, m.Service, c, name, version, ck.context())
		if err != nil {
			return nil, err
		}

		uses = append(uses, batching.Use{
			Message: ck.message(u.key.ID), Action: ActionContentKey, Requester: c.Requester(), Note: u.note(),
			Finish: func(derived []byte) ([]byte, error) {
				defer clear(derived)
				return bytes.Clone(derived[:contentKeySize]), nil
			},
		})
	}

	if u == nil {
		return nil, nil
	}
	if c.DryRun {
		return nil, ErrDryRun
	}

	lane := batching.Lane{Key: u.version.Key, Op: audit.OpSeal, Quota: u.key.Quota()}
	results, err := m.Service.batches.DoTogether(ctx, lane, uses)
	if err != nil {
		return nil, u.explain(err, lane, uses[0].Message)
	}

	var keys [][]byte
	for _, r := range results {
		keys = append(keys, r.Value)
	}

	return keys, nil
}
