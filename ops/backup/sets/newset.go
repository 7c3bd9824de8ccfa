package sets

// RequireNewSet makes a new set due at each destination when the node next starts. The node must be stopped.
func RequireNewSet(destinations []Destination, stateDir, node string) error {
	for _, d := range destinations {
		if err := openSite(d, stateDir, node).distrust(); err != nil {
			return err
		}
	}
	return nil
}
