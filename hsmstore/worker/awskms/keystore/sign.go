package keystore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
)

// Sign signs a digest in the first Region that can. An ECDSA signature is in DER.
//
// It fails over if a Region is unreachable, throttles, does not know a new key yet, or has lost its imported material. It does not fail
// over if the key's first Region has disabled the key or denies access: an administrator has then decided that the key must not sign.
//
// KMS may have signed although its answer was lost. That signature is of the same digest, and nobody has received it.
func (s *Store) Sign(ctx context.Context, id string, algorithm types.SigningAlgorithmSpec, digest []byte) ([]byte, error) {
	holders := s.holders(id)
	if len(holders) == 0 {
		return nil, fmt.Errorf("key %s: %w", id, ErrNotFound)
	}

	first := holders[0]
	var failures []error
	var pause backoff
	for _, r := range attemptOrder(holders) {
		if r != first && first.snapshot()[id].stopped() {
			failures = append(failures, fmt.Errorf("key %s in %s: %w", id, first.name, ErrKeyState))
			continue
		}

		// The caller tries again after throttling. That is quicker than waiting for a Region that has failed.
		if r.failedRecently() && isAny(errors.Join(failures...), ErrThrottled, ErrNotFound) {
			break
		}

		signature, err := r.sign(ctx, id, algorithm, digest)
		switch {
		case err == nil:
			return signature, nil
		case errors.Is(err, ErrKeyState):
			r.noteState(ctx, id, err)
		case errors.Is(err, ErrDenied):
			r.noteRefusal(id, err)
		case errors.Is(err, ErrThrottled):
			pause.wait(ctx)
		case !errors.Is(err, ErrNotFound):
			r.fail(err)
		}
		failures = append(failures, err)
	}

	// The token as a whole has not failed while another Region, which lacks this key, works.
	err := mildest(failures)
	if errors.Is(err, ErrUnreachable) && s.anyRegionWorks() {
		return nil, fmt.Errorf("key %s: %w: %v", id, ErrStranded, err)
	}
	return nil, err
}

func (s *Store) anyRegionWorks() bool {
	return slices.ContainsFunc(s.regions, (*region).works)
}

func (r *region) works() bool { return r.failure() == nil }

// attemptOrder puts Regions that have failed recently last. A single Region is tried twice, because a connection may just have been closed.
func attemptOrder(holders []*region) []*region {
	if len(holders) == 1 {
		return []*region{holders[0], holders[0]}
	}

	var preferred, avoided []*region
	for _, r := range holders {
		if r.failedRecently() {
			avoided = append(avoided, r)
		} else {
			preferred = append(preferred, r)
		}
	}
	return append(preferred, avoided...)
}

// mildest returns the failure with the least effect: one that the caller retries, or else one that concerns only this key.
func mildest(failures []error) error {
	for _, kind := range []error{ErrThrottled, ErrNotFound, ErrDenied, ErrKeyState} {
		for _, err := range failures {
			if errors.Is(err, kind) {
				return err
			}
		}
	}
	return failures[0]
}

func (r *region) sign(ctx context.Context, id string, algorithm types.SigningAlgorithmSpec, digest []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, r.timing.Sign)
	defer cancel()

	out, err := r.client.Sign(ctx, &kms.SignInput{
		KeyId: &id, Message: digest, MessageType: types.MessageTypeDigest, SigningAlgorithm: algorithm,
	})
	if err != nil {
		return nil, classify("Sign", r.name, err)
	}
	return out.Signature, nil
}
