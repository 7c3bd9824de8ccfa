package server

import (
	"fmt"
	"io"
	"os"
	"syscall"
	"time"

	"chancery/audit/integrity"
	"chancery/cmd/internal/config"
	"chancery/hsmstore/journal"
)

// ReadCounts reads a file of counts.
func ReadCounts(path string) ([]integrity.SignatureCount, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("counts: %w", err)
	}
	defer f.Close()
	return parseCounts(path, f)
}

// maxCountsSize is how large a file of counts may be that a running server reads.
const maxCountsSize = 4 << 20

// readCountsServing is ReadCounts for a running server, where others may write the file: it neither blocks on a pipe nor
// reads without limit.
func readCountsServing(path string) ([]integrity.SignatureCount, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("counts: %w", err)
	}
	defer f.Close()

	st, err := f.Stat()
	if err != nil {
		return nil, fmt.Errorf("counts: %w", err)
	}
	if !st.Mode().IsRegular() || st.Size() > maxCountsSize {
		return nil, fmt.Errorf("counts: %s is not a file, or has more than %d bytes", path, maxCountsSize)
	}

	return parseCounts(path, io.LimitReader(f, maxCountsSize))
}

func parseCounts(path string, f io.Reader) ([]integrity.SignatureCount, error) {
	counts, err := integrity.ReadCounts(f)
	if err != nil {
		return nil, fmt.Errorf("counts: %s: %w", path, err)
	}
	return counts, nil
}

// journals are the workers' own records: a [integrity.WorkerJournals].
type journals struct {
	workers []*journal.Uses
	lost    map[uint64]bool // intents whose uses they count
}

// NewJournals returns a reader of the journals of this node's workers, and of the files in others.
func NewJournals(cfg *config.Config, others ...string) *journals {
	j := &journals{}
	for _, path := range others {
		j.workers = append(j.workers, journal.NewUses(path))
	}
	for _, m := range cfg.HSM.Members {
		j.workers = append(j.workers, journal.NewUses(cfg.WorkerJournal(m.Name)))
	}
	return j
}

// Read reads what is new. The intents that a crash left open are fixed at the first call: records of later intents may already have been
// read past.
func (j *journals) Read(lost map[uint64]bool) error {
	if j.lost == nil {
		j.lost = lost
	}
	for _, one := range j.workers {
		if err := one.Read(j.lost); err != nil {
			return err
		}
	}
	return nil
}

// Exempt implements [integrity.WorkerJournals].
func (j *journals) Exempt(token string, key [32]byte) (sum uint64, count int) {
	for _, one := range j.workers {
		if n, ok := one.Exempt(token, key); ok {
			sum, count = sum+n, count+1
		}
	}
	return sum, count
}

// Under implements [integrity.WorkerJournals].
func (j *journals) Under(token string, key [32]byte, intent uint64) (sum uint64, known bool) {
	for _, one := range j.workers {
		n, known := one.Under(token, key, intent)
		if !known {
			return 0, false
		}
		sum += n
	}
	return sum, j.lost[intent]
}

// countsEvery is how often the files of counts are read.
const countsEvery = time.Minute

// countsReader reads the files that hsm.members[].counts names, nil if none does. The result is cached for countsEvery.
func (n *node) countsReader() func(lost map[uint64]bool) (integrity.CountsReading, error) {
	var files []string
	for _, m := range n.cfg.HSM.Members {
		if m.Counts != "" {
			files = append(files, m.Counts)
		}
	}

	if len(files) == 0 {
		return nil
	}

	all := NewJournals(n.cfg)
	var last integrity.CountsReading
	var lastErr error
	var at time.Time
	return func(lost map[uint64]bool) (integrity.CountsReading, error) {
		if time.Since(at) < min(countsEvery, 6*n.cfg.SweepInterval()) {
			return last, lastErr
		}

		at = time.Now()
		last = integrity.CountsReading{WorkerJournals: all}
		for _, f := range files {
			counts, err := readCountsServing(f)
			if err != nil {
				lastErr = err
				return last, err
			}
			last.Counts = append(last.Counts, counts...)
		}

		lastErr = all.Read(lost) // after the counts: what was signed before is in the journals
		return last, lastErr
	}
}
