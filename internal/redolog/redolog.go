// Package redolog is the format of the database's redo log: the statements of each transaction, in the order of their commits. Replaying
// them on a snapshot brings it up to date, which is how backups stay current between two snapshots.
//
// The statements are in SQL that SQLite understands, whichever database ran them, because every snapshot is a SQLite file. They are
// replayed before the snapshot is migrated, so a newer program needs no knowledge of them. They are only the server's own statements, so
// they also lead past a snapshot that somebody else has damaged.
//
// Shipping the database's own log would need Litestream for SQLite and WAL archiving for PostgreSQL. Litestream sends whole pages, of which
// each certificate changes dozens, and managed PostgreSQL services do not hand out their WAL.
package redolog

import (
	"crypto/sha256"
	"database/sql/driver"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/fxamacker/cbor/v2"
)

// Head identifies a state of the database. It shows where a transaction was not recorded, and keeps two histories apart.
type Head [16]byte

// HeadOf returns the Head for the head row, which has the audit log's nodes and a MAC that changes with every protected row.
func HeadOf(nodes, protection []byte) Head {
	sum := sha256.Sum256(slices.Concat(nodes, protection))
	return Head(sum[:])
}

// Position is the place after a record.
type Position struct {
	Seq    uint64 `json:"seq"`
	Head   Head   `json:"head"`
	Schema int64  `json:"schema"` // the newest migration
}

// ErrGap means that the log does not continue from a position, so only a new snapshot can bring a copy up to date.
var ErrGap = errors.New("the database has changes that are not in its redo log")

// Record is one transaction.
type Record struct {
	Seq        uint64   `json:"seq"` // consecutive; the database assigns it
	Before     Head     `json:"before"`
	After      Head     `json:"after"`
	Statements []string `json:"statements"`
	Calls      []byte   `json:"calls"` // a sequence of CBOR arrays (RFC 8742): the index of a statement, and its arguments

	// Checkpoint is a signed note that a backup adds to its last record, because checkpoints are stored outside these transactions.
	Checkpoint string `json:"checkpoint,omitempty"`
}

// IsWrite reports whether a statement changes rows. Only such statements are recorded and replayed, so a log cannot attach other files.
func IsWrite(statement string) bool {
	verb, _, _ := strings.Cut(statement, " ")
	return verb == "INSERT" || verb == "UPDATE" || verb == "DELETE"
}

// Recorder builds a [Record]. Its zero value is ready.
type Recorder struct {
	Record

	indexes map[string]int
}

// Add appends a call of a statement. It fails for an argument that SQLite does not have, such as an array.
func (r *Recorder) Add(statement string, args []any) error {
	index, known := r.indexes[statement]
	if !known {
		if r.indexes == nil {
			r.indexes = map[string]int{}
		}
		index = len(r.Statements)
		r.indexes[statement] = index
		r.Statements = append(r.Statements, statement)
	}

	call := append(make([]any, 0, len(args)+1), index)
	for _, arg := range args {
		value, err := driver.DefaultParameterConverter.ConvertValue(arg)
		if err != nil {
			return fmt.Errorf("recording %q: %w", statement, err)
		}
		call = append(call, value)
	}

	encoded, err := cbor.Marshal(call)
	r.Calls = append(r.Calls, encoded...)
	return err
}

// Call is a statement with its arguments.
type Call struct {
	Statement string
	Args      []any
}

// decoder returns the types that database/sql takes. SQLite stores text that is not UTF-8 as it is.
var decoder, _ = cbor.DecOptions{IntDec: cbor.IntDecConvertSignedOrFail, UTF8: cbor.UTF8DecodeInvalid}.DecMode()

var errMalformed = errors.New("a record of the redo log is malformed")

// Each yields the calls in order. An error is the last thing that it yields.
func (r Record) Each() iter.Seq2[Call, error] {
	return func(yield func(Call, error) bool) {
		for rest := r.Calls; len(rest) > 0; {
			var values []any
			var err error
			if rest, err = decoder.UnmarshalFirst(rest, &values); err != nil {
				yield(Call{}, fmt.Errorf("%w: %w", errMalformed, err))
				return
			}

			call, err := r.callOf(values)
			if !yield(call, err) || err != nil {
				return
			}
		}
	}
}

func (r Record) callOf(values []any) (Call, error) {
	if len(values) == 0 {
		return Call{}, errMalformed
	}

	index, isNumber := values[0].(int64)
	exists := isNumber && index >= 0 && index < int64(len(r.Statements))
	if !exists || !IsWrite(r.Statements[index]) {
		return Call{}, errMalformed
	}
	return Call{r.Statements[index], values[1:]}, nil
}

// Encode returns the record as it is stored.
func (r Record) Encode() ([]byte, error) { return cbor.Marshal(r) }

// Decode is the inverse of [Record.Encode].
func Decode(encoded []byte) (Record, error) {
	var r Record
	err := decoder.Unmarshal(encoded, &r)
	return r, err
}
