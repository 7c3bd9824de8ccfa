package audit

import (
	"archive/zip"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"chancery/api"
	"chancery/api/whyapi"
	"chancery/audit/integrity"
	"chancery/cmd/internal/cli/auditwhy"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/export/folder"
	"chancery/internal/plaintext"
	"chancery/ops/audittask"
)

// serverLog is the [Log] of a running server.
type serverLog struct {
	server *client.Remote
	c      *cobra.Command
}

func newServerLog(c *cobra.Command, server *client.Remote) (Log, error) {
	// Only the node that was asked has a task, and behind a load balancer one connection stays with one node.
	return serverLog{server, c}, server.KeepConnections()
}

func (l serverLog) Events(ctx context.Context, q whyapi.EventQuery) (whyapi.EventPage, error) {
	return l.server.Post(ctx, whyapi.ListEvents, q)
}

func (l serverLog) Explain(ctx context.Context, subject auditwhy.Subject) (auditwhy.Result, error) {
	return auditwhy.Explain(ctx, l, subject), nil
}

// Find implements [auditwhy.Source].
func (l serverLog) Find(ctx context.Context, q whyapi.Question) (whyapi.Answer, error) {
	return l.server.Post(ctx, whyapi.FindRecords, q)
}

// Keys implements [auditwhy.Source].
func (l serverLog) Keys(ctx context.Context) (whyapi.KeyList, error) {
	return l.server.Get(ctx, whyapi.ListKeys)
}

func (l serverLog) Verify(ctx context.Context) (integrity.NodeReport, error) {
	p := command.ProgressOf(l.c)
	result, err := runTask(ctx, l.server, api.AuditOrder{Kind: api.AuditVerify}, nil, ShowSteps(p))
	p.End()
	if err != nil {
		return integrity.NodeReport{}, err
	}

	var rep integrity.NodeReport
	if err := json.Unmarshal(result.Verification, &rep); err != nil {
		return integrity.NodeReport{}, fmt.Errorf("the server's report: %w", err)
	}

	plaintext.Printf(l.c.ErrOrStderr(), "note: the server has verified itself; chancery-verify checks evidence or an export "+
		"without trusting the server\n")
	return rep, nil
}

func (l serverLog) Write(ctx context.Context, order api.AuditOrder, w io.Writer, show audittask.Progress) (api.AuditResult, error) {
	return runTask(ctx, l.server, order, w, show)
}

// Export downloads an export as a zip file, and unpacks it.
func (l serverLog) Export(ctx context.Context, order api.AuditOrder, out string, show audittask.Progress) (*api.ExportSummary, error) {
	packed, err := os.CreateTemp("", "chancery-export-")
	if err != nil {
		return nil, err
	}
	defer os.Remove(packed.Name())
	defer packed.Close()

	result, err := l.Write(ctx, order, packed, show)
	if err != nil {
		return nil, err
	}
	if result.Export == nil {
		return nil, errNoSummary
	}

	files, err := zip.OpenReader(packed.Name())
	if err != nil {
		return nil, fmt.Errorf("the server's export: %w", err)
	}
	defer files.Close()

	show("unpacking", 0, 0)
	if err := folder.Unpack(ctx, files, out); err != nil {
		return nil, fmt.Errorf("exporting to %s: %w", out, err)
	}
	return result.Export, nil
}
