package session

type NameFlag = nameFlag
