package period

import (
	"regexp"
	"strconv"
	"strings"
	"time"
)

// unitWords are the units that users write out, in the languages of the console. A month is missing because its length varies.
var unitWords = map[string]time.Duration{
	"year": 365 * day, "week": 7 * day, "day": day, "hour": time.Hour, "minute": time.Minute, "second": time.Second,
	"年": 365 * day, "週": 7 * day, "日": day, "時間": time.Hour, "分": time.Minute, "秒": time.Second,
}

var numberAndWord = regexp.MustCompile(`^([0-9]{1,9}) *([a-z]+?|時間|[年週日分秒])(?:s|間)?$`)

// ParseWords is [Parse] for a form, where users also write "7 days". A policy must still have what [Duration.String] writes.
func ParseWords(s string) (Duration, error) {
	parts := numberAndWord.FindStringSubmatch(strings.ToLower(s))
	if parts == nil {
		return Parse(s)
	}

	unit, known := unitWords[parts[2]]
	n, _ := strconv.Atoi(parts[1]) // the number has at most nine digits
	if !known || time.Duration(n) > maxDuration/unit {
		return Parse(s)
	}
	return Duration(time.Duration(n) * unit), nil
}
