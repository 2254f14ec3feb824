-- #region add
ALTER TABLE accounts ADD COLUMN fence BIGINT NOT NULL DEFAULT 0; -- tokens have up to 16 digits
-- #endregion

-- #region read
UPDATE accounts SET fence = :token WHERE id = :id AND fence <= :token;
SELECT balance FROM accounts WHERE id = :id;
-- #endregion

-- #region write
UPDATE accounts SET balance = :balance, fence = :token WHERE id = :id AND fence <= :token;
-- #endregion
