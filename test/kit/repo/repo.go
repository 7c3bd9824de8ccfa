// Package repo finds the files of the checkout for tests, from whichever package they run in.
package repo

import (
	"os"
	"path/filepath"
	"sync"
)

// Path returns the absolute path of a file in the repository; without arguments, of its root.
func Path(elem ...string) string { return filepath.Join(root(), filepath.Join(elem...)) }

var root = sync.OnceValue(func() string {
	dir, err := os.Getwd()
	if err != nil {
		panic(err)
	}
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir
		}
	}
	panic("this test runs outside the repository")
})
