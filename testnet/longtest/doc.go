// Package longtest runs five peers for a long time, and checks that they leak nothing and lose
// nothing. The run starts only with the flag -long. docs/long-run.md describes it.
package longtest
