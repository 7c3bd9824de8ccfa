package audit

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"time"

	"github.com/spf13/cobra"

	"chancery/api/whyapi"
	"chancery/cmd/internal/cli/client"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/internal/refusal"
	"chancery/internal/safefile/userfile"
)

// followPause is the time between two queries of a follower that has read all entries, or whose query has failed.
const followPause = time.Second

// follow prints entries until the command is interrupted, which is its normal end.
func (l *listFlags) follow(c *cobra.Command, source eventSource) (err error) {
	ctx := c.Context()
	q := l.query
	if q.Cursor, err = l.firstCursor(c); err != nil {
		return err
	}

	for failing := false; ctx.Err() == nil; {
		page, err := source(ctx, q)
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil && isPermanent(err):
			return err
		case err != nil && !failing:
			plaintext.Printf(c.ErrOrStderr(), "Warning: %s. Retrying every second.\n", err)
		case err != nil:
		case page.Diverged != "":
			return exit.Errorf(exit.Verify, "%s. To continue, delete the cursor file, if any, and specify --from %d",
				plaintext.Visible(page.Diverged), page.Cursor.Next)
		case q.Cursor == nil || *q.Cursor != *page.Cursor:
			if err := l.deliver(c.OutOrStdout(), page); err != nil {
				return err
			}
			q.Cursor = page.Cursor
		}
		failing = err != nil

		if !page.More {
			select {
			case <-ctx.Done():
			case <-time.After(followPause):
			}
		}
	}
	return nil
}

var cursorFile = userfile.JSON("a cursor file", "next")

// firstCursor returns the position in the cursor file, or else the position of --from, or else nil.
func (l *listFlags) firstCursor(c *cobra.Command) (*whyapi.Cursor, error) {
	text, err := os.ReadFile(l.cursorFile)
	switch {
	case errors.Is(err, fs.ErrNotExist) && c.Flags().Changed("from"):
		return &whyapi.Cursor{Next: l.from}, nil
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, err
	}

	var cursor whyapi.Cursor
	if err := json.Unmarshal(text, &cursor); err != nil || cursor.LeafHash == "" {
		return nil, fmt.Errorf("%s is not a cursor file; delete it, and specify the first missing entry with --from", l.cursorFile)
	}
	return &cursor, nil
}

// deliver prints a page, and only then saves its cursor. A crash in between repeats the page, and loses nothing.
func (l *listFlags) deliver(out io.Writer, page whyapi.EventPage) error {
	lines := plaintext.NewJSONEncoder(out)
	for _, e := range page.Events {
		if err := lines.Encode(e); err != nil {
			return err
		}
	}
	if l.cursorFile == "" {
		return nil
	}

	if file, ok := out.(interface{ Sync() error }); ok {
		_ = file.Sync() // this fails for a pipe or a terminal
	}
	file := userfile.Output{Path: l.cursorFile, Kind: cursorFile}
	return file.Stream(func(w io.Writer) error { return json.MarshalWrite(w, page.Cursor) })
}

// isPermanent reports whether the query or the credential was refused, so that repeating the query cannot help.
func isPermanent(err error) bool {
	if answer, ok := errors.AsType[client.StatusError](err); ok {
		return answer.Status < http.StatusInternalServerError && answer.Status != http.StatusTooManyRequests
	}
	return refusal.As(err) != nil || exit.Code(err) != exit.Failure
}
