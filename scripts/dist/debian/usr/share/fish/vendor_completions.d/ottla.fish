ottla completion fish | source
