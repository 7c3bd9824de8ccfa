package witness

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/verifier/check"
)

// maxProof is the largest number of hashes in a request.
const maxProof = 63

// request is the body of add-checkpoint.
type request struct {
	old        uint64
	proof      tlog.TreeProof
	checkpoint check.Checkpoint
}

func parseRequest(body string) (r request, err error) {
	head, signed, found := strings.Cut(body, "\n\n")
	if !found {
		return request{}, errors.New("an empty line must precede the checkpoint")
	}

	lines := strings.Split(head, "\n")
	r.old, err = strconv.ParseUint(strings.TrimPrefix(lines[0], "old "), 10, 63)
	if err != nil || lines[0] != fmt.Sprint("old ", r.old) {
		return request{}, errors.New("the first line must be old and a decimal number")
	}

	if len(lines) > 1+maxProof {
		return request{}, fmt.Errorf("the proof has more than %d hashes", maxProof)
	}
	for _, line := range lines[1:] {
		hash, err := tlog.ParseHash(line)
		if err != nil {
			return request{}, errors.New("a line of the proof is not the base64 of a hash")
		}
		r.proof = append(r.proof, hash)
	}

	if r.checkpoint, err = check.ReadCheckpoint(signed); err != nil {
		return request{}, fmt.Errorf("the checkpoint: %w", err)
	}
	return r, nil
}
