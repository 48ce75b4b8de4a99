CREATE TABLE accounts (
    id integer PRIMARY KEY,
    balance numeric(14, 2) NOT NULL,
    branch smallint NOT NULL,
    details jsonb NOT NULL,
    owner text
);

-- Nothing overwrites a payment, so a lost change stays visible.
CREATE TABLE payments (
    id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    amount numeric(14, 2) NOT NULL,
    booked timestamp NOT NULL,
    kind smallint NOT NULL,
    urgent boolean NOT NULL
);

CREATE PUBLICATION dbz_publication FOR ALL TABLES;

-- The rows as RowSink prints them, with the columns in the order of their names.
CREATE VIEW printed AS
    SELECT format('accounts/%s %s|%s|%s|%s|%s', id, balance, branch, details, id, owner) FROM accounts
    UNION ALL
    SELECT format('payments/%s %s|%s|%s|%s|%s', id, amount, (extract(epoch FROM booked) * 1000000)::bigint, id, kind, urgent::text) FROM payments;

CREATE PROCEDURE do_business() LANGUAGE plpgsql AS $$
DECLARE
    payment payments;
BEGIN
    FOR i IN 1..5 LOOP
        INSERT INTO payments (amount, booked, kind, urgent) VALUES (random() * 2000 - 1000, clock_timestamp(), i, i = 3) RETURNING * INTO payment;
        INSERT INTO accounts VALUES (payment.id % 97, payment.amount, i, jsonb_build_object('last', payment.id), nullif('Zoë ' || i, 'Zoë 2'))
            ON CONFLICT (id) DO UPDATE SET balance = accounts.balance + excluded.balance, details = excluded.details;
    END LOOP;
    DELETE FROM accounts WHERE id = payment.id * 7 % 97;
END $$;

-- These rows reach the topics through Debezium's snapshot.
CALL do_business();
