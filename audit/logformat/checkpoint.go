package logformat

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"golang.org/x/mod/sumdb/tlog"
)

// Origin returns the first line of every checkpoint of an audit log (C2SP tlog-checkpoint).
func Origin(domain string, id LedgerID) string { return fmt.Sprintf("%s/ledger/%x", domain, id[:8]) }

// Checkpoint is a verified checkpoint.
type Checkpoint struct {
	Origin string
	Size   uint64
	Root   tlog.Hash
	Note   string
}

// ParseCheckpoint reads the body of a checkpoint. It verifies no signature.
func ParseCheckpoint(text string) (Checkpoint, error) {
	lines := strings.SplitN(text, "\n", 4)
	if len(lines) != 4 || lines[3] != "" {
		return Checkpoint{}, errors.New("a checkpoint must have three lines")
	}

	size, err := strconv.ParseUint(lines[1], 10, 63)
	canonical := err == nil && lines[1] == strconv.FormatUint(size, 10)
	if !canonical {
		return Checkpoint{}, errors.New("size is not a decimal number")
	}

	root, err := base64.StdEncoding.Strict().DecodeString(lines[2])
	isHash := err == nil && len(root) == tlog.HashSize
	if !isHash {
		return Checkpoint{}, errors.New("root is not the base64 of 32 bytes")
	}

	return Checkpoint{Origin: lines[0], Size: size, Root: tlog.Hash(root)}, nil
}
