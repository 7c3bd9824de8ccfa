package signer

import (
	"bytes"
	"crypto/sha256"
	"fmt"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/statelog"
	"chancery/hsmstore/worker/internal/token"
)

// testRandom asks the token's random source for a few bytes, and looks for output that no working source produces: one byte value
// far too often, or the same block twice (compare SP 800-90B §4.4.1). It matters because keys come from that source, whereas
// serial numbers and our own nonces come from the operating system. A token that does not expose its source passes.
func (w *worker) testRandom() error {
	const n = 32
	var all [3][]byte
	for i := range all {
		b, err := w.token.Module.GenerateRandom(w.token.Session, n)
		if err == pkcs11.Error(pkcs11.CKR_RANDOM_NO_RNG) || err == pkcs11.Error(pkcs11.CKR_FUNCTION_NOT_SUPPORTED) {
			return nil
		}
		if err != nil {
			return token.Classify("C_GenerateRandom", err)
		}
		all[i] = b
	}

	for i, b := range all {
		implausible := len(b) != n || bytes.Count(b, b[:1]) > n/4
		repeated := i > 0 && bytes.Equal(b, all[i-1])
		if implausible || repeated {
			return protocol.Faultf(protocol.ExitRandom,
				"%w: C_GenerateRandom of token %s repeats itself; keys generated on it would not be secret. Contact the vendor",
				protocol.ErrRandom, w.serial)
		}
	}

	return w.rememberRandom(all[0])
}

// rememberRandom records the hash of one output in the journal and the state log, and refuses a hash that is already in either. That
// detects a source which begins in the same state at each start.
func (w *worker) rememberRandom(b []byte) error {
	a, err := statelog.Read(w.account)
	if err != nil {
		return &protocol.Fault{Code: protocol.ExitJournal, Err: err}
	}

	hash := fmt.Sprintf("%x", sha256.Sum256(b))
	seen, err := w.journal.recordRandom(b)
	if err != nil {
		return &protocol.Fault{Code: protocol.ExitJournal, Err: err}
	}

	// Only the journal's tail is searched, but the state log has the output of every start.
	if seen || a.Random[hash] {
		return protocol.Faultf(protocol.ExitRandom,
			"%w: C_GenerateRandom of token %s returned the same bytes as at an earlier start. Contact the vendor",
			protocol.ErrRandom, w.serial)
	}
	if err := a.Append("random %s", hash); err != nil {
		return &protocol.Fault{Code: protocol.ExitJournal, Err: err}
	}

	return nil
}
