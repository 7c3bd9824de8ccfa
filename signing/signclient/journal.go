package signclient

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"chancery/formats"
	"chancery/internal/plaintext"
	"chancery/internal/safefile"
)

// A journal lets a run that was cut off continue without signing twice. It is a file of JSON lines in the user's cache folder, whose
// name follows from the command, and which is deleted once all is signed. The first line gives the run its name and its time, so that
// the same calls are made again and the server repeats their answers. Each further line has a request for approval, or a file that is
// about to be replaced by its signed copy.

// journalLifetime is how long a run can be continued. An approval lasts no longer.
const journalLifetime = 48 * time.Hour

// runStart is the first line of a journal.
type runStart struct {
	Run  string    `json:"run"`
	Time time.Time `json:"time"`
}

// journalLine is any later line.
type journalLine struct {
	Request string  `json:"request,omitempty"`
	Stage   int     `json:"stage,omitempty"` // of the request
	Path    string  `json:"path,omitempty"`
	SHA256  []byte  `json:"sha256,omitempty"` // of the signed file
	Result  *result `json:"result,omitempty"`
}

type journal struct {
	runStart
	resumed  bool
	requests [stageCount]string     // for approval, by stage
	signed   map[string]journalLine // by an earlier run, by path

	mu  sync.Mutex
	log *safefile.Log // nil: the run keeps no journal
}

// openJournal continues the journal of the same command, or begins one. Unless keep, it has no file, and only names the run.
func (s *session) openJournal(keep bool) {
	s.journal = &journal{Run: rand.Text(), Time: s.options.at, signed: map[string]journalLine{}}
	if keep {
		if err := s.journal.open(s.commandIdentity(), s.options); err != nil {
			s.warn("this run cannot be resumed if it is cut off: %v", err)
		}
	}

	// The files of two builders must agree, so neither writes its own time into them.
	if len(s.key.Policy.Builders) == 0 {
		s.recipe.Time = s.journal.Time
	}
}

// commandIdentity names what a command does, whenever it is run and whether or not it waits.
func (s *session) commandIdentity() string {
	w := s.options
	folder, _ := os.Getwd() // without the folder, the paths alone count
	recipe := s.recipe.Identity()

	command := fmt.Sprintf("%q %q %q %q %q %q %q %x", folder, w.paths, w.key, s.key.SPKI, w.format, w.out, w.level, recipe)
	switches := fmt.Sprint(w.detached, w.inside, w.upload)
	return fmt.Sprintf("%x", sha256.Sum256([]byte(command+switches)))
}

func (j *journal) open(name string, w options) error {
	cache, err := os.UserCacheDir()
	if err != nil {
		return err
	}

	folder := filepath.Join(cache, "chancery", "signing")
	if err := os.MkdirAll(folder, 0o700); err != nil {
		return err
	}
	removeOldJournals(folder)

	if err := j.openFile(filepath.Join(folder, name)); err != nil {
		return err
	}

	// A request that is named on the command line has its own time.
	lines := bufio.NewReader(j.log.From(0))
	first, _ := lines.ReadBytes('\n')
	var start runStart
	readable := json.Unmarshal(first, &start) == nil && start.Run != ""
	isRecent := w.at.Sub(start.Time).Abs() < journalLifetime
	if !readable || !isRecent || w.request != "" && !start.Time.Equal(w.at) {
		return j.restart()
	}

	j.runStart = start
	j.resumed = true
	j.readLines(lines)
	return j.log.EndTornLine()
}

// openFile does not sync the folder: a journal that is lost only costs time, and a cache may be on any file system.
func (j *journal) openFile(path string) error {
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	if j.log, err = safefile.NewLog(file); err != nil {
		return errors.Join(err, file.Close())
	}
	return nil
}

// restart empties the journal and writes its first line. Windows cannot truncate a file that is open for appending.
func (j *journal) restart() error {
	path := j.log.File().Name()
	err := errors.Join(j.log.Close(), os.Remove(path))
	j.log = nil
	if err != nil {
		return err
	}

	if err := j.openFile(path); err != nil {
		return err
	}
	return j.append(j.runStart)
}

// readLines reads what the earlier runs have done, and passes over a line that is torn.
func (j *journal) readLines(lines *bufio.Reader) {
	for {
		text, err := lines.ReadBytes('\n')
		if err != nil {
			return
		}

		var line journalLine
		if json.Unmarshal(text, &line) != nil {
			continue
		}

		if line.Request != "" && line.Stage >= 0 && line.Stage < stageCount {
			j.requests[line.Stage] = line.Request
		}
		if line.Result != nil {
			j.signed[line.Path] = line
		}
	}
}

func removeOldJournals(folder string) {
	entries, _ := os.ReadDir(folder) // opening the journal reports a folder that cannot be used
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil && time.Since(info.ModTime()) > journalLifetime {
			_ = os.Remove(filepath.Join(folder, entry.Name()))
		}
	}
}

// append returns once a line is on the disk. Lines are written one at a time, but share their flushes.
func (j *journal) append(line any) error {
	if j.log == nil {
		return nil
	}

	var text bytes.Buffer
	if err := plaintext.NewJSONEncoder(&text).Encode(line); err != nil {
		return err
	}

	j.mu.Lock()
	err := j.log.Append(text.Bytes())
	j.mu.Unlock()

	if err != nil {
		return err
	}
	return j.log.Sync()
}

// noteRequest records the request for approval. If that fails, a resumed run only asks again.
func (j *journal) noteRequest(stage int, id string) {
	j.requests[stage] = id
	_ = j.append(journalLine{Request: id, Stage: stage})
}

// noteSigned records a signed file before it takes its place. A resumed run trusts that only if it finds this content there.
func (j *journal) noteSigned(path string, signed *os.File, r result) error {
	if j.log == nil {
		return nil
	}

	sum, _, err := formats.Identify(signed)
	if err != nil {
		return err
	}
	if err := j.append(journalLine{Path: path, SHA256: sum, Result: &r}); err != nil {
		return fmt.Errorf("noting the progress of the run: %w", err)
	}
	return nil
}

// recognize marks a file that an earlier run has replaced by its signed copy. A file that stays unchanged is not marked: the server
// repeats its signature, which is written again.
func (j *journal) recognize(_ context.Context, f *outcome) error {
	line, noted := j.signed[f.path]
	if !noted || f.detached {
		return nil
	}

	content, err := open(f.path)
	if err != nil {
		return err
	}
	defer content.Close()

	sum, _, err := formats.Identify(content)
	if err == nil && bytes.Equal(sum, line.SHA256) {
		f.result = *line.Result
		f.signed = true
		f.resumed = true
	}
	return err
}

func (j *journal) close() {
	if j.log != nil {
		_ = j.log.Close() // each line was written at once
	}
}

// finish deletes the journal of a run that is complete.
func (j *journal) finish() {
	if j.log != nil {
		j.close()
		_ = os.Remove(j.log.File().Name()) // a journal that stays would only spare a later run its work
	}
}
