package pdf

func (s *scanner) name() (name, error) {
	if s.peek() != '/' {
		return "", s.fail("a name is expected here")
	}

	s.i++
	w := s.word()
	if w == "" && isRegular(s.peek()) {
		return "", s.fail("a name is limited to 127 characters")
	}

	b := make([]byte, 0, len(w))
	for i := 0; i < len(w); i++ {
		if w[i] != '#' {
			b = append(b, w[i])
			continue
		}
		if i+2 >= len(w) || hexDigit(int(w[i+1])) < 0 || hexDigit(int(w[i+2])) < 0 {
			return "", s.fail("in a name, two hexadecimal digits must follow #")
		}
		b = append(b, byte(hexDigit(int(w[i+1]))<<4|hexDigit(int(w[i+2]))))
		i += 2
	}

	return name(b), nil
}

func hexDigit(c int) int {
	switch {
	case isDigit(c):
		return c - '0'
	case c >= 'a' && c <= 'f':
		return c - 'a' + 10
	case c >= 'A' && c <= 'F':
		return c - 'A' + 10
	}
	return -1
}

// hex reads <48656C6C6F> after its first character. An odd final digit is padded with a zero (§7.3.4.3).
func (s *scanner) hex() (object, error) {
	var b []byte
	high := -1
	for {
		c := s.next()
		if isSpace(c) {
			continue
		}

		digit := hexDigit(c)
		switch {
		case c == '>':
			if high >= 0 {
				b = append(b, byte(high<<4))
			}
			return text(b), nil
		case digit < 0:
			return nil, s.fail("only hexadecimal digits may appear between < and >")
		case high < 0:
			high = digit
			continue
		}

		b = append(b, byte(high<<4|digit))
		high = -1
		if s.left--; s.left < 0 {
			return nil, s.fail("the string is too long")
		}
	}
}

// literal reads (text) with its escapes and inner parentheses (§7.3.4.2).
func (s *scanner) literal() (object, error) {
	s.i++
	var b []byte
	for open := 1; ; {
		if s.left--; s.left < 0 {
			return nil, s.fail("the string is too long")
		}

		c := s.next()
		switch c {
		case eof:
			return nil, s.fail("the string is not terminated")
		case '(':
			open++
		case ')':
			if open--; open == 0 {
				return text(b), nil
			}
		case '\r': // every end of a line is read as \n
			if s.peek() == '\n' {
				s.i++
			}
			c = '\n'
		case '\\':
			if c = s.escape(); c == eof {
				continue
			}
		}

		b = append(b, byte(c))
	}
}

// escape reads what follows a \; eof if it produces nothing.
func (s *scanner) escape() int {
	c := s.next()
	switch c {
	case 'n':
		return '\n'
	case 'r':
		return '\r'
	case 't':
		return '\t'
	case 'b':
		return '\b'
	case 'f':
		return '\f'
	case '\r':
		if s.peek() == '\n' {
			s.i++
		}
		return eof
	case '\n':
		return eof
	}

	if c < '0' || c > '7' {
		return c
	}

	n := c - '0'
	for range 2 {
		if d := s.peek(); d >= '0' && d <= '7' {
			n = n<<3 | (d - '0')
			s.i++
		}
	}

	return n & 0xff
}
