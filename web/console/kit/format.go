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

// Timestamp is a time, for <time>. The console has one date format, "25 Mar 2027, 14:05", in the user's zone and language. Lists use
// {{template "when" .X}}, which leaves out the time of a distant day, and shows the exact time on focus, tap or hover. Detail pages use
// {{template "time" .X}} for the exact time, and {{template "ago" .X}}.
type Timestamp struct {
	ISO    string
	Signed string // in UTC, as script compares it with what a passkey signs
	Exact  string // to the second, with the zone
	Beside string // UTC, without the date if Exact has the same; "" if the user's zone is UTC
	Minute string // with the time of day
	Day    string // with the time of day only if that is near
	Ago    string // how far from now, in words; clear it where nothing counts down
}

// Timestamp formats a time; the zero time is empty.
func (v *View) Timestamp(t time.Time) Timestamp {
	if t.IsZero() {
		return Timestamp{}
	}

	t = t.UTC()
	local := t.In(v.Zone)
	out := Timestamp{ISO: t.Format(time.RFC3339), Signed: t.Format(time.DateTime + " MST"), Day: v.Date(local), Ago: v.relativeTime(t)}
	dayAndTime := out.Day + local.Format(v.Lang.Text("layout.time"))
	out.Minute = dayAndTime
	out.Exact = dayAndTime + local.Format(":05 MST")
	if t.Sub(v.Now).Abs() < 48*time.Hour {
		out.Day = dayAndTime
	}

	if _, offset := local.Zone(); offset != 0 {
		out.Beside = t.Format("15:04 MST")
		if local.Day() != t.Day() {
			out.Beside = v.ShortDate(t) + " " + out.Beside
		}
	}

	return out
}

// Date is the day of t, in t's own zone: "25 Mar 2027".
func (v *View) Date(t time.Time) string { return t.Format(v.Lang.Text("layout.date")) }

// ShortDate is the day and month of t, for the axes of charts: "25 Mar".
func (v *View) ShortDate(t time.Time) string { return t.Format(v.Lang.Text("layout.day")) }

// String is the time for places without markup.
func (t Timestamp) String() string {
	if t.Beside == "" {
		return t.Exact
	}
	return t.Exact + " (" + t.Beside + ")"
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
