package activity

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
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

// Presets are the usual periods. The first is the default.
var Presets = []string{"30d", "today", "7d", "this-month", "last-month", "12m", "all"}

// ParsePeriod reads either a preset, such as one of [Presets], 90d or 2026-Q4, or two dates, of which one may be "".
func ParsePeriod(preset, from, to string, now time.Time) (Period, error) {
	today := DayOf(now)
	p := Period{To: today}
	if from == "" && to == "" {
		return parsePreset(strings.Join(strings.Fields(strings.ToLower(preset)), "-"), today)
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

// parsePreset reads a period that is given by a name, in lower case and with hyphens for spaces.
func parsePreset(preset string, today Day) (Period, error) {
	month := today.Time().AddDate(0, 0, 1-today.Time().Day())
	year := month.AddDate(0, 1-int(month.Month()), 0)
	monday := today - Day(today.Time().Weekday()+6)%7
	switch preset {
	case "":
		return Period{today - 29, today}, nil
	case "today":
		return Period{today, today}, nil
	case "yesterday":
		return Period{today - 1, today - 1}, nil
	case "this-week":
		return Period{monday, today}, nil
	case "last-week":
		return Period{monday - 7, monday - 1}, nil
	case "this-month":
		return Period{DayOf(month), today}, nil
	case "last-month":
		return months(month.AddDate(0, -1, 0), 1), nil
	case "this-year":
		return Period{DayOf(year), today}, nil
	case "last-year":
		return months(year.AddDate(-1, 0, 0), 12), nil
	case "all":
		return Period{0, today}, nil
	}

	if m := recent.FindStringSubmatch(preset); m != nil {
		n, _ := strconv.Atoi(m[1]) // the number has at most four digits
		from := map[string]Day{
			"d": today + 1 - Day(n), "w": today + 1 - Day(7*n),
			"m": DayOf(month.AddDate(0, 1-n, 0)), "y": DayOf(today.Time().AddDate(-n, 0, 1)),
		}
		return Period{max(0, from[m[2]]), today}, nil
	}

	if m := quarter.FindStringSubmatch(preset); m != nil {
		start, _ := time.Parse("2006", m[1]) // the year has four digits
		return months(start.AddDate(0, 3*int(m[2][0]-'1'), 0), 3), nil
	}

	for layout, length := range map[string]int{"2006": 12, "2006-1": 1} {
		if start, err := time.Parse(layout, preset); err == nil && start.Unix() >= 0 {
			return months(start, length), nil
		}
	}

	return Period{}, fmt.Errorf("%.40q is not a period; write it as today, yesterday, 90d, 12m, 1y, last-week, this-month, last-year, "+
		"2026-12, 2026-Q4 or all, or give the first and the last day", preset)
}

var (
	recent  = regexp.MustCompile(`^([1-9]\d{0,3})([dwmy])$`)
	quarter = regexp.MustCompile(`^(2\d{3})-?q([1-4])$`)
)

// months returns whole months from the first day of a month.
func months(start time.Time, n int) Period {
	return Period{DayOf(start), DayOf(start.AddDate(0, n, 0)) - 1}
}
