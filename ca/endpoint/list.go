// Package endpoint finds out which certificates are in use: it reads a list of TLS endpoints that an administrator keeps, and
// asks each for its certificate. It connects to nothing else. It accepts no ranges, follows no URL in a certificate, and sends no
// data after the handshake.
//
// list.go parses the list, check.go connects and evaluates what was presented, and the [Watcher] in watch.go repeats that in a server.
package endpoint

import (
	"bytes"
	"cmp"
	"io"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"chancery/audit"
	"chancery/ca/san"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
	"chancery/internal/textfile"
)

// Endpoint is one line of the list.
type Endpoint struct {
	Address string // HOST:PORT
	Name    string // server name to ask for (RFC 6066 §3); "": the host
}

func (e Endpoint) String() string { return strings.TrimSpace(e.Address + " " + e.Name) }

// ServerName is the name that the certificate should cover.
func (e Endpoint) ServerName() string {
	host, _, _ := net.SplitHostPort(e.Address) // Parse has checked it
	return cmp.Or(e.Name, host)
}

// MaxListed bounds the list.
const MaxListed = 1000

// Parse reads a list: HOST:PORT on each line, optionally followed by a server name. # begins a comment. Repeated lines count
// once.
func Parse(text []byte) (out []Endpoint, err error) {
	text, err = io.ReadAll(textfile.Lines(bytes.NewReader(text)))
	if err != nil {
		return nil, err
	}

	number := 0
	for line := range strings.Lines(string(text)) {
		number++
		line, _, _ = strings.Cut(line, "#")
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}

		e, ok := parseLine(words)
		if !ok {
			return nil, phrase.Errorf(
				"line %d: %q is not HOST:PORT; write e.g. www.example.internal:443, or [fd00::1]:443 www.example.internal",
				number, refusal.Clip(strings.TrimSpace(line)))
		}

		if !slices.Contains(out, e) {
			out = append(out, e)
		}
		if len(out) > MaxListed {
			return nil, phrase.Errorf("line %d: a list can have at most %d endpoints", number, MaxListed)
		}
	}

	return out, nil
}

func parseLine(words []string) (e Endpoint, ok bool) {
	if len(words) > 2 {
		return e, false
	}
	host, digits, err := net.SplitHostPort(words[0])
	if err != nil {
		return e, false
	}
	port, err := strconv.ParseUint(digits, 10, 16)
	validPort := err == nil && port != 0
	if !validPort {
		return e, false
	}

	if addr, err := netip.ParseAddr(host); err == nil && addr.Zone() == "" {
		host = addr.String()
	} else if host, ok = hostName(host); !ok {
		return e, false
	}

	e.Address = net.JoinHostPort(host, strconv.FormatUint(port, 10))
	if len(words) == 1 {
		return e, true
	}

	e.Name, ok = hostName(words[1])
	return e, ok
}

func hostName(s string) (string, bool) {
	n, err := san.Parse(san.DNS, strings.TrimSuffix(s, "."))
	return n.Value, err == nil && !n.Wildcard()
}

// unchecked is the problem of an endpoint that was just listed.
const unchecked = "not checked yet"

// Replace returns the audit log entry and the row change with which someone replaces the list. The entry has only a commitment to the list,
// as for the names in a certificate request.
func Replace(list []Endpoint, by string, now time.Time) (audit.Entry, Put) {
	put := Put{NewList: true}
	lines := make([]string, len(list))
	for i, e := range list {
		put.Results = append(put.Results, Result{Endpoint: e, At: now, Problem: unchecked})
		lines[i] = e.String()
	}

	var f audit.Fields
	f.Text(audit.TagRequester, by)
	f.Uint64(audit.TagCount, uint64(len(list)))
	entry := audit.Event(audit.OpEndpoints, f)
	entry.Private = []audit.Private{{Tag: audit.TagAsked, Value: strings.Join(lines, "\n")}}
	return entry, put
}
