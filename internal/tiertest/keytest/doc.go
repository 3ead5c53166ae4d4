// Package keytest is the keyboard of the tests that use a browser.
package keytest
