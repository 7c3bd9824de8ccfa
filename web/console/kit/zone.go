package kit

import (
	"net/http"
	"regexp"
	"sync"
	"time"
	_ "time/tzdata" // minimal servers have no zone database
)

// ZoneCookie holds the time zone that the user chose. Script keeps the browser's own zone in the other cookie.
const (
	ZoneCookie        = "__Host-chancery-zone"
	browserZoneCookie = "__Host-chancery-browser-zone"
)

// zoneName allows one spelling of each name of the IANA database, which bounds the cache.
var (
	zoneName = regexp.MustCompile(`^[A-Z][\w+-]{0,30}(/[A-Z][\w+-]{0,30}){0,2}$`)
	zones    sync.Map
)

// LoadZone returns the time zone with an IANA name such as Asia/Tokyo, or nil.
func LoadZone(name string) *time.Location {
	cached, _ := zones.Load(name)
	if zone, ok := cached.(*time.Location); ok {
		return zone
	}
	if name == "Local" || !zoneName.MatchString(name) {
		return nil
	}

	zone, err := time.LoadLocation(name)
	if err != nil {
		return nil
	}
	zones.Store(name, zone)
	return zone
}

// Zone is the time zone that the user chose, else the browser's, else UTC.
func (r *Request) Zone() *time.Location {
	for _, name := range []string{ZoneCookie, browserZoneCookie} {
		if ck, err := r.Cookie(name); err == nil {
			if zone := LoadZone(ck.Value); zone != nil {
				return zone
			}
		}
	}
	return time.UTC
}

// SetPreference keeps a choice in the browser for a year.
func SetPreference(w http.ResponseWriter, cookie, value string) {
	http.SetCookie(w, &http.Cookie{
		Name: cookie, Value: value, Path: "/", MaxAge: int(365 * 24 * time.Hour / time.Second),
		HttpOnly: true, Secure: true, SameSite: http.SameSiteStrictMode,
	})
}

// Period reads the first and last day of a period, as date fields send them, in the user's zone. "" leaves that end open. Both
// results are inclusive.
func (v *View) Period(from, to string) (since, until time.Time, ok bool) {
	var err error
	if from != "" {
		since, err = time.ParseInLocation(time.DateOnly, from, v.Zone)
	}
	if to != "" && err == nil {
		until, err = time.ParseInLocation(time.DateOnly, to, v.Zone)
		until = until.AddDate(0, 0, 1).Add(-1)
	}
	return since, until, err == nil
}
