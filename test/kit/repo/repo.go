// Package repo finds the files of the checkout for tests, from whichever package they run in.
package repo

import (
	"os"
	"path/filepath"
	"sync"
)

// Path returns the absolute path of a file in the repository; without arguments, of its root.
func Path(elem ...string) string { return filepath.Join(root(), filepath.Join(elem...)) }

// root is the nearest folder with a go.mod. It does not fail without one: tests start their own binary again in other folders,
// where package variables are initialized too.
var root = sync.OnceValue(func() string {
	dir, _ := os.Getwd() // "" has no go.mod either
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir
		}
	}
	return "/outside-the-repository"
})
