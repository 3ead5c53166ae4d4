// Package config defines the settings of a peer, and reads and writes its configuration file.
//
// Each setting is one field of Config, and everything else follows from the tags of that field.
// A value comes from the defaults, the file, the environment or a flag; the later one wins. Save
// changes only the lines that it must, so the user's comments stay.
//
// The package does not know where the file is, or which cluster it is for; see package datadir.
package config
