package kit

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"math"
	"strings"
	"time"

	"chancery/audit"
	"chancery/internal/phrase"
	"chancery/internal/plaintext"
)

// Badge shows a state as an icon and a word, so that it does not depend on colour.
type Badge struct {
	Tone string // ok, warn, bad or idle: a class of the style sheet
	Icon string // a shape of its own for each tone
	Text string
}

// Badge makes a badge from the key of a text.
func (v *View) Badge(tone, key string, args ...any) Badge {
	return Badge{Tone: tone, Icon: tone, Text: v.Lang.Text(key, args...)}
}

// Timestamp is a time, for <time>. Lists show it on one line with {{template "when" .X}}: "25 Mar 2027 · in 90 days", and the exact time
// on focus, tap or hover. Detail pages use {{template "time" .X}}, the exact time with UTC beside it, and {{template "ago" .X}}.
type Timestamp struct {
	ISO    string
	Text   string // in UTC
	Local  string // in the user's zone; "" if that is the same
	Beside string // UTC, without the date if Local has the same
	Exact  string // in the user's zone and language, to the second
	Day    string // in the user's zone and language; with the time of day if that is near
	Ago    string // how far from now, in words; clear it where nothing counts down
}

// Timestamp formats a time; the zero time is empty.
func (v *View) Timestamp(t time.Time) Timestamp {
	if t.IsZero() {
		return Timestamp{}
	}

	t = t.UTC()
	out := Timestamp{ISO: t.Format(time.RFC3339), Text: UTC(t), Ago: v.relativeTime(t)}
	local := t.In(v.Zone)
	out.Day = local.Format(v.Lang.Text("layout.date"))
	out.Exact = out.Day + local.Format(" 15:04:05 MST")
	if t.Sub(v.Now).Abs() < 48*time.Hour {
		out.Day = v.ShortDate(local) + local.Format(" 15:04")
	}

	if _, offset := local.Zone(); offset != 0 {
		out.Local, out.Beside = local.Format("2006-01-02 15:04:05 MST"), t.Format("15:04 MST")
		if local.Day() != t.Day() {
			out.Beside = v.ShortDate(t) + " " + out.Beside
		}
	}

	return out
}

// ShortDate is the day and month of t, in t's own zone: "25 Mar".
func (v *View) ShortDate(t time.Time) string { return t.Format(v.Lang.Text("layout.day")) }

// String is the time for places without markup.
func (t Timestamp) String() string {
	if t.Local == "" {
		return t.Text
	}
	return t.Local + " (" + t.Beside + ")"
}

// relativeTime says how far a time is from now: "in 3 days", "2 hours ago".
func (v *View) relativeTime(t time.Time) string {
	d, key := t.Sub(v.Now), "time.in"
	if d < 0 {
		d, key = -d, "time.ago"
	}
	if d < 2*time.Second {
		return v.Lang.Text("time.now")
	}
	return v.Lang.Text(key, v.Duration(d))
}

// Duration says roughly how long something lasts, rounded to the nearest unit: a 90-day certificate of a minute ago has "90 days" left.
func (v *View) Duration(d time.Duration) string {
	const day = 24 * time.Hour
	name, unit := "second", time.Second
	switch {
	case d.Round(day) >= 2*365*day:
		name, unit = "year", 365*day+day/4
	case d.Round(time.Hour) >= 2*day:
		name, unit = "day", day
	case d.Round(time.Minute) >= 2*time.Hour:
		name, unit = "hour", time.Hour
	case d.Round(time.Second) >= 2*time.Minute:
		name, unit = "minute", time.Minute
	}

	return v.Lang.Text("time."+name, int(math.Round(float64(d)/float64(unit))))
}

// Thousands writes a number with a separator, as both languages do.
func Thousands(n uint64) string { return phrase.Thousands(n) }

// ShortNumber formats a rate, with one decimal below 100.
func ShortNumber(x float64) string {
	switch {
	case x >= 100:
		return Thousands(uint64(math.Round(x)))
	case x == 0:
		return "0"
	}
	return fmt.Sprintf("%.1f", x)
}

// StateDigest shortens the state of a [Topic] to a hash.
func StateDigest(s string) string {
	sum := audit.Digest("console-state", []byte(s))
	return hex.EncodeToString(sum[:])
}

// ShellQuote makes one word of a POSIX shell.
func ShellQuote(s string) string {
	if s == "" {
		return "''"
	}
	return plaintext.ShellQuote(s)
}

// UTC formats a time as pages show it.
func UTC(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05") + " UTC" }

// SPKIHash is the hash by which the audit log identifies a key.
func SPKIHash(spki []byte) [32]byte { return sha256.Sum256(spki) }

// Fingerprint writes a fingerprint as openssl does.
func Fingerprint(b []byte) string {
	out := make([]string, len(b))
	for i, c := range b {
		out[i] = fmt.Sprintf("%02X", c)
	}
	return strings.Join(out, ":")
}
