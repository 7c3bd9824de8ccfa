package signin

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"chancery/admin/quorum"
	"chancery/admin/sessions"
	"chancery/audit"
	"chancery/web/console/passkey"
)

// ChallengeTime is how long a challenge can be answered.
const ChallengeTime = 2 * time.Minute

// What a challenge is for; a challenge for another purpose is refused.
const (
	toSignIn = "sign-in"
	toStepUp = "step-up " // with the session
	toEnrol  = "enrol "   // with the enrolment
)

// NewChallenge returns 16 random bytes, the expiry in Unix seconds (u64), and an HMAC-SHA-256 over both and the purpose. Any
// node can check it without having stored it, and issuing challenges costs the database nothing. It is longer than the digest
// that passkeys sign to vote, so a signature for one never counts for the other.
func (h *Handlers) NewChallenge(purpose string) []byte {
	b := make([]byte, 16, 56)
	rand.Read(b)
	b = binary.BigEndian.AppendUint64(b, uint64(h.Now().Add(ChallengeTime).Unix()))
	return append(b, h.challengeMAC(purpose, b)...)
}

func (h *Handlers) challengeMAC(purpose string, b []byte) []byte {
	m := hmac.New(sha256.New, h.Secret)
	fmt.Fprintf(m, "chancery/challenge/v1\n%s\n", purpose)
	m.Write(b)
	return m.Sum(nil)
}

var errChallenge = errors.New("the challenge is not ours, for something else, too old, or was answered before")

// checkChallenge checks that a response is about a challenge of ours that can still be answered.
func (h *Handlers) checkChallenge(purpose string, response []byte) ([]byte, error) {
	b, err := passkey.Challenge(response)
	if err != nil {
		return nil, err
	}
	if len(b) != 56 || !hmac.Equal(b[24:], h.challengeMAC(purpose, b[:24])) || !h.Now().Before(expiryOf(b)) {
		return nil, errChallenge
	}
	return b, nil
}

func expiryOf(challenge []byte) time.Time {
	return time.Unix(int64(binary.BigEndian.Uint64(challenge[16:24])), 0)
}

// spendChallenge marks a correctly answered challenge as used, on all nodes.
func (h *Handlers) spendChallenge(ctx context.Context, challenge []byte) error {
	err := h.Sessions.Store.Write(ctx, sessions.Spend{Challenge: sha256.Sum256(challenge), Expires: expiryOf(challenge), At: h.Now()})
	if errors.Is(err, audit.ErrExists) {
		return errChallenge
	}
	return err
}

// refusedPasskey is why an assertion was refused. The user is not told the reason.
type refusedPasskey struct{ error }

// verifyAssertion verifies an assertion over a challenge for a purpose and spends the challenge. A
// *refusedPasskey is the visitor's fault.
func (h *Handlers) verifyAssertion(
	ctx context.Context, purpose, response string, userList quorum.UserList,
) (quorum.Officer, []byte, error) {
	challenge, err := h.checkChallenge(purpose, []byte(response))
	if err != nil {
		return quorum.Officer{}, nil, &refusedPasskey{err}
	}

	user, err := h.userMaker(ctx)
	if err != nil {
		return quorum.Officer{}, nil, err
	}

	rp := passkey.RP{ID: userList.RPID, Origins: userList.Origins}
	id, err := rp.VerifyAssertion(challenge, []byte(response), func(credential []byte) (passkey.User, quorum.Passkey, bool) {
		o, k, ok := userList.ByPasskey(credential)
		return user(o.Name), k, ok
	})
	if err != nil {
		return quorum.Officer{}, nil, &refusedPasskey{err}
	}

	o, _, ok := userList.ByPasskey(id)
	if !ok {
		return o, nil, &refusedPasskey{errors.New("the passkey is nobody's")}
	}

	if err := h.spendChallenge(ctx, challenge); errors.Is(err, errChallenge) {
		return o, nil, &refusedPasskey{err}
	} else if err != nil {
		return o, nil, err
	}

	return o, bytes.Clone(id), nil
}

// userMaker returns a function from a name to its WebAuthn user. The handle reveals nothing about the person, and differs
// between CAs, because authenticators keep one passkey per handle.
func (h *Handlers) userMaker(ctx context.Context) (func(name string) passkey.User, error) {
	terms, err := h.Approvals.Terms(ctx)
	return func(name string) passkey.User {
		handle := audit.Digest("user", append(terms.Ledger[:], name...))
		return passkey.User{Handle: handle[:], Name: name}
	}, err
}
