package firedrill

import (
	"strconv"
	"testing"

	"chancery/ca"
	"chancery/test/kit/expect"
)

func TestCasesAreListedUntilTheirTextExceedsItsLimit(t *testing.T) {
	d := drill{impact: &Impact{}, text: maxCaseText}
	for range 2 {
		d.addCase(&ca.Certificate{}, "", "ask again")
	}
	expect.Equal(t, "the cases that are listed and only counted", []int{len(d.impact.Cases), d.impact.More}, []int{1, 1})
}

func TestGroupsBeyondTheLimitAreCountedTogetherAndRankedBySize(t *testing.T) {
	groups := map[string]*ImpactCount{}
	for n := range 100_002 {
		addToGroup(groups, strconv.Itoa(n), "")
	}

	want := []ImpactCount{{What: "others", Certificates: 2}, {What: "0", Certificates: 1}}
	expect.Equal(t, "the largest groups", ranked(groups)[:2], want)
}

func TestUnreadableCertificatesAndReportsAreReported(t *testing.T) {
	d := drill{impact: &Impact{}}
	expect.Error(t, "examine", d.examine(t.Context(), &ca.Certificate{DER: []byte{1}}), "reading it")

	_, err := ReadReport(&ca.ReportRecord{Entry: 7, Body: []byte("{")})
	expect.Error(t, "ReadReport", err, "reading the report of entry 7")
}

func TestPaceIsUnknownWithoutARate(t *testing.T) {
	expect.Equal(t, "the pace", PaceOf(100, 0), Pace{Waves: 1, Every: 3600, Notice: 21600})
}
