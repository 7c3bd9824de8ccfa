package pincheck

import "os"

// A mark is one byte of the hash of a PIN that a token rejected, in a file beside the token's journal. With it, a node that was restarted
// tells a corrected PIN from the PIN that the token has counted. One byte is too little to identify a PIN. Without a mark, and for one
// correction in 256, the PIN is withheld; so errors of the file are safe to ignore.

func (l login) markFile() string {
	if l.so {
		return l.token.NotesPath() + ".wrong-so-pin"
	}
	return l.token.NotesPath() + ".wrong-pin"
}

func (l login) mark() { _ = os.WriteFile(l.markFile(), l.pin[:1], 0o600) }

// unmark removes the mark. It comes before each login, so that one mark allows only one login even if the server crashes.
func (l login) unmark() { _ = os.Remove(l.markFile()) }

// followsMarked reports whether another PIN was the last to be rejected here. A mark that is read-only would allow a login at each
// start, and does not count.
func (l login) followsMarked() bool {
	f, err := os.OpenFile(l.markFile(), os.O_RDWR, 0)
	if err != nil {
		return false
	}
	defer f.Close()
	var mark [1]byte
	if _, err := f.Read(mark[:]); err != nil {
		return false
	}
	return l.hasPIN && mark[0] != l.pin[0]
}
