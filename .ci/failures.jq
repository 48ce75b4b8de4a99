# Reads the events of go test, and prints the first lines of each failed test. In the full output, one test's logs bury the next one's message.
[inputs | select(.Test)]
| group_by([.Package, .Test])[]
| select(any(.Action == "fail"))
| "\(.[0].Package) \(.[0].Test)",
  limit(6; .[].Output // empty | select(test("^\\s*(===|---|time=)") | not) | rtrimstr("\n")[:400])
