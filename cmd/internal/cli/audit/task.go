package audit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"chancery/api"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/internal/exit"
	"chancery/internal/interrupt"
	"chancery/internal/plaintext"
	"chancery/ops/audittask"
)

// stepsInWords says what the steps of a task are.
var stepsInWords = map[string]string{
	"checkpoint": "waiting for a checkpoint of all entries",
	"tables":     "verifying the log, and making the tables",
}

// ShowSteps shows the progress of an export or a task.
func ShowSteps(p *command.Progress) audittask.Progress {
	return func(step string, done, of uint64) {
		if words, ok := stepsInWords[step]; ok {
			step = words
		}

		if of == 0 {
			p.Show("%s", step)
		} else {
			p.Show("%s: %d %%", step, done*100/of)
		}
	}
}

// remoteTask is a task on a server.
type remoteTask struct {
	api.AuditTask
	server *client.Remote
	show   audittask.Progress
}

// runTask has a server carry out an order, and writes the file to w unless that is nil.
func runTask(
	ctx context.Context, server *client.Remote, order api.AuditOrder, w io.Writer, show audittask.Progress,
) (api.AuditResult, error) {
	defer server.CloseIdleConnections()

	task, err := server.Post(ctx, api.StartAuditTask, order)
	if err != nil {
		return api.AuditResult{}, err
	}

	t := &remoteTask{AuditTask: task, server: server, show: show}
	defer t.discard(ctx)

	if err := t.await(ctx); err != nil {
		return api.AuditResult{}, err
	}

	switch {
	case t.State == api.AuditViolated:
		return api.AuditResult{}, exit.Errorf(exit.Verify, "%s", plaintext.Visible(t.Error))
	case t.State != api.AuditDone:
		return api.AuditResult{}, errors.New(plaintext.Visible(t.Error))
	case w == nil:
		return t.AuditResult, nil
	}
	return t.AuditResult, t.download(ctx, w)
}

func (t *remoteTask) await(ctx context.Context) error {
	for pause := 20 * time.Millisecond; !t.State.Ended(); pause = min(2*pause, 500*time.Millisecond) {
		switch {
		case t.State == api.AuditWaiting || t.Step == "":
			t.show("waiting for the server", 0, 0)
		case t.Percent == 0:
			t.show(t.Step, 0, 0)
		default:
			t.show(t.Step, uint64(t.Percent), 100)
		}

		select {
		case <-ctx.Done():
			return interrupt.Err(ctx)
		case <-time.After(pause):
		}

		var now api.AuditTask
		err := t.onItsNode(func() (err error) {
			now, err = t.server.Get(ctx, api.ShowAuditTask.For(t.ID))
			return err
		})
		if err != nil {
			return err
		}
		t.AuditTask = now
	}
	return nil
}

// onItsNode repeats a request on new connections while it reaches nodes that do not have the task.
func (t *remoteTask) onItsNode(send func() error) error {
	const attempts = 30
	err := send()
	for i := 1; i < attempts && client.IsNotFound(err); i++ {
		t.server.CloseIdleConnections()
		err = send()
	}
	return err
}

// download copies the task's file. It continues an interrupted download for as long as each attempt brings more.
func (t *remoteTask) download(ctx context.Context, w io.Writer) error {
	to := &downloaded{w: w, of: t.Bytes, show: t.show}

	for to.bytes < t.Bytes {
		before := to.bytes
		err := t.onItsNode(func() error { return t.server.Download(ctx, api.DownloadAuditTask.For(t.ID), before, to) })

		switch {
		case ctx.Err() != nil:
			return interrupt.Err(ctx)
		case to.err != nil:
			return to.err
		case to.bytes == before:
			return fmt.Errorf("the download ended after %d of %d bytes: %w", before, t.Bytes, cmp.Or(err, io.ErrUnexpectedEOF))
		}
	}
	return nil
}

// downloaded counts what is written.
type downloaded struct {
	w         io.Writer
	bytes, of int64
	show      audittask.Progress
	err       error // of w, as opposed to the network
}

func (d *downloaded) Write(b []byte) (n int, err error) {
	n, d.err = d.w.Write(b)
	d.bytes += int64(n)
	d.show("downloading", uint64(d.bytes), uint64(d.of))
	return n, d.err
}

// discard frees the task on the server, also when the command was interrupted. If that fails, the task expires.
func (t *remoteTask) discard(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
	defer cancel()
	_ = t.onItsNode(func() error {
		_, err := t.server.Post(ctx, api.DiscardAuditTask.For(t.ID), api.Empty{})
		return err
	})
}
