// Package longtest runs five peers for a long time, and checks that they leak nothing and lose
// nothing. The run starts only with the flag -long. docs/long-run.md describes it.
//
// Other modules must not rely on this package. It can change with any version.
package longtest
