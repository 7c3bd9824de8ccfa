package audittask_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chancery/api"
	"chancery/ops/audittask"
	"chancery/test/kit/expect"
)

var export = api.AuditOrder{Kind: api.AuditExport}

// desk is a running queue whose work waits for the test to say how it ends.
type desk struct {
	*audittask.Queue
	t    *testing.T
	ends chan error
}

var errPanic = errors.New("panic instead")

func atDesk(t *testing.T, test func(d desk)) {
	t.Setenv("TMPDIR", t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		d := desk{t: t, ends: make(chan error)}
		d.Queue = audittask.New(d.work, slog.New(slog.DiscardHandler))
		go func() { expect.ErrorIs(t, "Run", d.Run(t.Context()), nil) }()
		test(d)
	})
}

func (d desk) work(ctx context.Context, _ api.AuditOrder, w io.Writer, progress audittask.Progress) (api.AuditResult, error) {
	progress("entries", 1, 4)

	select {
	case <-ctx.Done():
		return api.AuditResult{}, ctx.Err()
	case err := <-d.ends:
		if errors.Is(err, errPanic) {
			panic(err)
		}
		_, written := io.WriteString(w, "the file")
		return api.AuditResult{Export: &api.ExportSummary{Entries: 4}}, errors.Join(err, written)
	}
}

func (d desk) start(requester string) (id string) {
	d.t.Helper()
	task, err := d.Start(requester, export)
	expect.ErrorIs(d.t, "Start", err, nil)
	synctest.Wait()
	return task.ID
}

func (d desk) end(err error) {
	d.ends <- err
	synctest.Wait()
}

func (d desk) task(requester, id string) api.AuditTask {
	d.t.Helper()
	task, err := d.Task(requester, id)
	expect.ErrorIs(d.t, "Task", err, nil)
	return task
}

func TestTasksRunOneAtATime(t *testing.T) {
	atDesk(t, func(d desk) {
		first, second := d.start("ada"), d.start("bob")
		expect.Equal(t, "the first task's progress", d.task("ada", first).Percent, 25)
		expect.Equal(t, "the second task", d.task("bob", second).State, api.AuditWaiting)

		_, _, err := d.File("ada", first)
		expect.ErrorIs(t, "the file of a running task", err, audittask.ErrNoFile)

		d.end(nil)
		expect.Equal(t, "the second task afterwards", d.task("bob", second).State, api.AuditRunning)

		task, file, err := d.File("ada", first)
		expect.ErrorIs(t, "File", err, nil)
		content, _ := io.ReadAll(file)
		expect.Equal(t, "the file", string(content), "the file")
		expect.Equal(t, "its size", task.Bytes, 8)

		named, _ := os.ReadDir(os.TempDir())
		expect.Equal(t, "files that a crash would leave", len(named), 0)
	})
}

func TestATaskBelongsToItsRequester(t *testing.T) {
	atDesk(t, func(d desk) {
		id := d.start("ada")
		d.end(nil)

		_, err := d.Task("bob", id)
		expect.ErrorIs(t, "Task of another", err, audittask.ErrUnknown)
		_, _, err = d.File("bob", id)
		expect.ErrorIs(t, "File of another", err, audittask.ErrUnknown)
		expect.ErrorIs(t, "Discard of another", d.Discard("bob", id), audittask.ErrUnknown)
	})
}

func TestATaskExpires(t *testing.T) {
	atDesk(t, func(d desk) {
		id := d.start("ada")
		d.end(nil)

		time.Sleep(audittask.Keep - time.Second)
		d.task("ada", id)

		time.Sleep(2 * time.Second)
		_, err := d.Task("ada", id)
		expect.ErrorIs(t, "Task after an hour", err, audittask.ErrUnknown)
	})
}

func TestDiscardStopsTheWork(t *testing.T) {
	atDesk(t, func(d desk) {
		first, second := d.start("ada"), d.start("ada")
		expect.ErrorIs(t, "Discard", d.Discard("ada", first), nil)
		synctest.Wait()
		expect.Equal(t, "the next task", d.task("ada", second).State, api.AuditRunning)
	})
}

func TestOneRequesterCannotFillTheQueue(t *testing.T) {
	atDesk(t, func(d desk) {
		oldest := d.start("ada")
		d.start("ada")
		d.start("ada")

		_, err := d.Start("ada", export)
		expect.ErrorIs(t, "a fourth task", err, audittask.ErrFull)
		d.start("bob")

		d.end(nil)
		d.start("ada")
		_, err = d.Task("ada", oldest)
		expect.ErrorIs(t, "the task that made room", err, audittask.ErrUnknown)
	})
}

func TestFailuresLeaveNoFile(t *testing.T) {
	for cause, want := range map[error]api.AuditTaskState{
		errors.New("the archive is away"):                    api.AuditFailed,
		audittask.Violation{Err: errors.New("entry 7: bad")}: api.AuditViolated,
		errPanic: api.AuditFailed,
	} {
		atDesk(t, func(d desk) {
			id := d.start("ada")
			d.end(cause)

			expect.Equal(t, "the state after "+cause.Error(), d.task("ada", id).State, want)
			_, _, err := d.File("ada", id)
			expect.ErrorIs(t, "File", err, audittask.ErrNoFile)
		})
	}
}

func TestComplete(t *testing.T) {
	now := time.Date(2027, 1, 15, 12, 0, 0, 0, time.UTC)
	got, err := audittask.Complete(api.AuditOrder{Kind: api.AuditEvidence, Period: "Last Month"}, now)
	expect.ErrorIs(t, "Complete", err, nil)
	expect.Equal(t, "the days", got.From+" "+got.To+got.Period, "2026-12-01 2026-12-31")
	if len(got.Seed) < 20 {
		t.Errorf("the seed is %q, want a random one", got.Seed)
	}

	for reason, order := range map[string]api.AuditOrder{
		"kind must be":               {Kind: "all"},
		"give the first day":         {Kind: api.AuditEvidence, To: "2026-12-31"},
		"is not a date":              {Kind: api.AuditEvidence, From: "31.12.2026"},
		"ends before it begins":      {Kind: api.AuditEvidence, From: "2026-12-31", To: "2026-12-01"},
		"one line of text":           {Kind: api.AuditEvidence, Period: "all", Seed: "a\nb"},
		"at most 200 bytes":          {Kind: api.AuditEvidence, Period: "all", Seed: strings.Repeat("x", 201)},
		"without_archive is not for": {Kind: api.AuditEvidence, Period: "all", WithoutArchive: true},
		"personal_data is not for":   {Kind: api.AuditJSONL, PersonalData: true},
	} {
		_, err := audittask.Complete(order, now)
		expect.Error(t, "Complete", err, reason)
	}
}
