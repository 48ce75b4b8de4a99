// Package mutants shows that the tests can fail. It builds the product with one deliberate bug at a time, and looks for a test that
// notices. The bugs exist only in build overlays: no source file is ever changed. See make mutants.
package mutants
