package activity

import (
	"errors"
	"fmt"
	"strings"
	"time"
)

// Day is a day in UTC, counted from 1970.
type Day int64

const secondsOfDay = 24 * 60 * 60

// DayOf returns the day of a time.
func DayOf(t time.Time) Day { return Day(t.Unix() / secondsOfDay) }

// Time returns when the day begins.
func (d Day) Time() time.Time { return time.Unix(int64(d)*secondsOfDay, 0).UTC() }

func (d Day) String() string { return d.Time().Format(time.DateOnly) }

// MarshalText writes the day as 2026-12-31.
func (d Day) MarshalText() ([]byte, error) { return []byte(d.String()), nil }

// UnmarshalText reads a date that begins with its year.
func (d *Day) UnmarshalText(text []byte) error {
	t, err := time.Parse("2006-1-2", strings.NewReplacer("/", "-", ".", "-").Replace(strings.TrimSpace(string(text))))
	if err != nil {
		return fmt.Errorf("%.40q is not a date; write it as 2026-12-31", text)
	}
	*d = DayOf(t)
	return nil
}

// Period is a span of days, both included.
type Period struct {
	From Day `json:"from"`
	To   Day `json:"to"`
}

// Presets are the periods that have names. The first is the default.
var Presets = []string{"30d", "today", "7d", "this-month", "last-month", "12m", "all"}

// ParsePeriod reads one of [Presets], or else two dates of which either may be "".
func ParsePeriod(preset, from, to string, now time.Time) (Period, error) {
	today := DayOf(now)
	p := Period{To: today}
	if from == "" && to == "" {
		return named(strings.ToLower(strings.TrimSpace(preset)), today)
	}
	if preset != "" {
		return Period{}, errors.New("give a period or dates, not both")
	}
	for day, text := range map[*Day]string{&p.From: from, &p.To: to} {
		if text == "" {
			continue
		}
		if err := day.UnmarshalText([]byte(text)); err != nil {
			return Period{}, err
		}
	}
	if p.From > p.To {
		return Period{}, errors.New("the period ends before it begins")
	}
	return p, nil
}

func named(preset string, today Day) (Period, error) {
	month := today.Time().AddDate(0, 0, 1-today.Time().Day())
	switch preset {
	case "", "30d":
		return Period{today - 29, today}, nil
	case "today":
		return Period{today, today}, nil
	case "7d":
		return Period{today - 6, today}, nil
	case "this-month":
		return Period{DayOf(month), today}, nil
	case "last-month":
		return Period{DayOf(month.AddDate(0, -1, 0)), DayOf(month) - 1}, nil
	case "12m":
		return Period{DayOf(month.AddDate(0, -11, 0)), today}, nil
	case "all":
		return Period{0, today}, nil
	}
	return Period{}, fmt.Errorf("%.40q is not a period; allowed: %s", preset, strings.Join(Presets, ", "))
}
