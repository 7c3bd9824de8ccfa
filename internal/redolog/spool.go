package redolog

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
)

// Spool is a folder that collects records from several backups, which may overlap.
type Spool string

// Add stores consecutive records. The same records from another backup take no further space.
func (s Spool) Add(records []Record) error {
	if len(records) == 0 {
		return nil
	}
	if err := os.MkdirAll(string(s), 0o700); err != nil {
		return err
	}

	text, err := json.Marshal(records)
	if err != nil {
		return err
	}
	last := records[len(records)-1]
	name := fmt.Sprintf("%020d-%d-%x", records[0].Seq, last.Seq, last.After)
	return os.WriteFile(filepath.Join(string(s), name), text, 0o600)
}

// All yields the records, in the order of the first record of each [Spool.Add]. An error is the last thing that it yields.
func (s Spool) All() iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		files, err := os.ReadDir(string(s))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			yield(Record{}, err)
			return
		}

		for _, file := range files {
			records, err := s.read(file.Name())
			if err != nil {
				yield(Record{}, err)
				return
			}

			for _, record := range records {
				if !yield(record, nil) {
					return
				}
			}
		}
	}
}

func (s Spool) read(name string) (records []Record, err error) {
	text, err := os.ReadFile(filepath.Join(string(s), name))
	if err != nil {
		return nil, err
	}
	err = json.Unmarshal(text, &records)
	return records, err
}
