package kit

import (
	"fmt"
	"math"
	"strconv"

	"chancery/audit/activity"
	"chancery/web/console/urls"
)

// Bar is one period of a [Chart].
type Bar struct {
	Label string // of the time axis; see [View.ShortDate]
	Value float64
	Alert float64   // the part of Value that needs attention, and alone is coloured
	To    urls.Path // "": not a link
}

// Chart is a bar chart with a time axis and a value axis: {{template "chart" .Data.Chart}}. Its coordinates are percentages, so it
// fills any width without script, and its text keeps its size.
type Chart struct {
	Title    string // for screen readers
	HasAlert bool
	Columns  []chartColumn
	Times    []chartTick
	Values   []chartTick
}

type chartColumn struct {
	X, Width              string
	Top, Height           string
	AlertTop, AlertHeight string // "": none
	Text                  string
	To                    urls.Path
}

type chartTick struct{ At, Text string }

// timeTicks is the most labels that a phone has room for.
const timeTicks = 4

// NewChart lays out bars, oldest first.
func NewChart(title string, bars []Bar) Chart {
	c := Chart{Title: title}
	most := 0.0
	for _, b := range bars {
		most = max(most, b.Value)
	}

	top := axisTop(most)
	for _, value := range []float64{0, top / 2, top} {
		c.Values = append(c.Values, chartTick{percent(1 - value/top), axisNumber(value)})
	}

	height := func(value float64) float64 {
		if value == 0 {
			return 0
		}
		return max(value/top, 0.02) // one stays visible beside a thousand
	}

	slot := 1 / float64(len(bars))
	every := (len(bars) + timeTicks - 1) / timeTicks
	for i, b := range bars {
		left := float64(i) * slot
		column := chartColumn{
			X: percent(left + slot*0.15), Width: percent(slot * 0.7), Top: percent(1 - height(b.Value)), Height: percent(height(b.Value)),
			Text: b.Label + ": " + exactNumber(b.Value), To: b.To,
		}
		if b.Alert > 0 {
			c.HasAlert = true
			column.AlertTop, column.AlertHeight = percent(1-height(b.Alert)), percent(height(b.Alert))
		}

		if b.Value > 0 {
			c.Columns = append(c.Columns, column)
		}
		if i%every == every/2 {
			c.Times = append(c.Times, chartTick{percent(left + slot/2), b.Label})
		}
	}

	return c
}

// DailyBars has one bar a day for up to a quarter, and otherwise one a month.
func (v *View) DailyBars(p activity.Period, counts map[activity.Day]uint64) (bars []Bar) {
	const quarter = 92
	layout := "layout.day"
	if p.To-p.From > quarter {
		layout = "layout.month"
	}

	for day := p.From; day <= p.To; day++ {
		if label := day.Time().Format(v.Lang.Text(layout)); len(bars) == 0 || bars[len(bars)-1].Label != label {
			bars = append(bars, Bar{Label: label})
		}
		bars[len(bars)-1].Value += float64(counts[day])
	}
	return bars
}

// axisTop is the least round number from most upwards whose half is a whole number.
func axisTop(most float64) float64 {
	for power := 1.0; ; power *= 10 {
		for _, step := range []float64{2, 3, 4, 5, 6, 8, 10} {
			if top := step * power; top >= most && math.Mod(top, 2) == 0 {
				return top
			}
		}
	}
}

func axisNumber(x float64) string {
	switch {
	case x >= 1e6:
		return fmt.Sprintf("%gM", x/1e6)
	case x >= 1e3:
		return fmt.Sprintf("%gk", x/1e3)
	}
	return fmt.Sprintf("%g", x)
}

func exactNumber(x float64) string {
	if x == math.Trunc(x) {
		return Thousands(uint64(x))
	}
	return ShortNumber(x)
}

func percent(share float64) string { return strconv.FormatFloat(100*share, 'f', 2, 64) + "%" }
