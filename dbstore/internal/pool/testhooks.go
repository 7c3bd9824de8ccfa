package pool

import "database/sql/driver"

// WrapForTest passes each later connection through a function. Its result must return the connection from a method Unwrap.
func WrapForTest(wrapper func(driver.Conn) driver.Conn) { wrap.Store(&wrapper) }
