package export

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"chancery/api"
	"chancery/api/whyapi"
	"chancery/audit"
	"chancery/cmd/internal/provenance"
	"chancery/internal/plaintext"
)

// linesPage is how many entries are read at once.
const linesPage = 4096

// WriteLines writes one line per entry from..size-1, as JSON with names or as RFC 5424.
func (e *Snapshot) WriteLines(ctx context.Context, to io.Writer, kind api.AuditTaskKind, from uint64) error {
	w := bufio.NewWriterSize(to, 1<<16)
	records := provenance.In(e.st)
	namer := records.Namer(ctx)

	writeLine := func(index uint64, raw []byte) error {
		leaf, err := audit.DecodeLeaf(raw)
		if err != nil {
			return unreadable(index, err)
		}

		l := provenance.NewEvent(e.Origin, index, e.Size, raw, leaf)
		if kind == api.AuditSyslog {
			_, err = io.WriteString(w, syslogLine(l, leaf)+"\n")
			return err
		}

		l.Names = namer.Names(ctx, leaf)
		b, err := json.Marshal(l)
		if err != nil {
			return err
		}

		_, err = w.Write(append(b, '\n'))
		return err
	}

	for at := from; at < e.Size; at += linesPage {
		e.progress(StepEntries, at, e.Size)
		leaves, err := records.Leaves(ctx, at, min(at+linesPage, e.Size))
		if err != nil {
			return err
		}

		for i, raw := range leaves {
			if err := writeLine(at+uint64(i), raw); err != nil {
				return err
			}
		}
	}

	// An interruption during the last page has left its lines without names.
	if err := ctx.Err(); err != nil {
		return err
	}
	return w.Flush()
}

// The PRI of RFC 5424 §6.2.1: facility 13, log audit; severity 6, informational, or 4, warning, for unsuccessful operations.
const (
	priInfo    = 13*8 + 6
	priWarning = 13*8 + 4
)

// syslogLine returns the line of RFC 5424. Its SD-ID is under the private enterprise number that RFC 5612 reserves for examples:
// the project has none of its own.
func syslogLine(l whyapi.Event, leaf audit.Leaf) string {
	pri := priInfo
	if leaf.Kind == audit.KindFailed || leaf.Kind == audit.KindOrphan {
		pri = priWarning
	}

	var b strings.Builder
	host, _, _ := strings.Cut(l.Origin, "/")
	fmt.Fprintf(&b, "<%d>1 %s %s chancery - %s [chancery@32473 index=\"%d\" tree_size=\"%d\" origin=%s kind=%s op=%s op_id=%s", pri, l.Time,
		syslogName(host, 255), syslogName(l.Op, 32), l.Index, l.TreeSize, sdValue(l.Origin), sdValue(l.Kind),
		sdValue(l.Op), sdValue(l.OpID))
	if l.Closes != nil {
		fmt.Fprintf(&b, " closes=\"%d\"", *l.Closes)
	}
	fmt.Fprintf(&b, " leaf_hash=%s", sdValue(l.LeafHash))

	for _, f := range leaf.Fields {
		value := f.Show()
		text := fmt.Sprint(value)
		if list, ok := value.([]string); ok {
			text = strings.Join(list, "; ")
		}
		fmt.Fprintf(&b, " %s=%s", f.Tag, sdValue(text))
	}

	if len(l.Stated) > 0 {
		fmt.Fprintf(&b, " stated=%s", sdValue(strings.Join(l.Stated, "; ")))
	}
	fmt.Fprintf(&b, "] entry %d: %s of %s", l.Index, l.Kind, l.Op)
	return b.String()
}

// sdValue quotes a PARAM-VALUE (RFC 5424 §6.3.3). Line ends would end the record.
func sdValue(s string) string {
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, `]`, `\]`, "\n", " ", "\r", " ").Replace(plaintext.ShowControls(s)) + `"`
}

// syslogName keeps what a header field may hold: printable ASCII without spaces.
func syslogName(s string, limit int) string {
	s = strings.Map(func(r rune) rune {
		if r <= ' ' || r > '~' {
			return '_'
		}
		return r
	}, s)
	if s == "" {
		return "-"
	}
	return s[:min(len(s), limit)]
}
