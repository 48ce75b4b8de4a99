// Package cutover moves running clients from one cluster to another behind one address, and checks what they write and read.
package cutover
