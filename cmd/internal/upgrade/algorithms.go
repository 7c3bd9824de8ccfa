package upgrade

// algorithms names what the new default algorithms mean for an existing CA. Its keys stay as they are.
func (c *check) algorithms() {
	add(&c.Before, true, "New keys default to P-384, and code-signing keys to RSA-3072. Where a script needs P-256, "+
		"add --key-type P-256 or --algorithm P-256")

	keys, _ := c.cfg.Backup.Keys() // the check of the configuration reports a key that cannot be read
	add(&c.After, keys.HasClassic(), "Create a post-quantum recovery key with chancery backup new-key, and replace the old key in "+
		"backup.encrypt_to. Keep the old key for the old backups")
}
