// Package plant joins the product as internal/plant in the build with planted faults.
package plant

import (
	"crypto/sha256"
	"os"
)

var program, _ = os.Executable()

// Name is that of the fault that is in effect, from the file PROGRAM.planted. Workers get no environment, but can read that too.
var Name = func() string {
	name, _ := os.ReadFile(program + ".planted")
	return string(name)
}()

// Node differs between nodes, because each runs its own copy of the program.
var Node = func() []byte {
	sum := sha256.Sum256([]byte(program))
	return sum[:8]
}()
