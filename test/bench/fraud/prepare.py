"""Turns public data on fraud into a CSV file of orders. It needs pandas, since the handbook's files are data frames.
Those are pickled, and reading a pickle can run code: use only a clone that you trust.

python3 prepare.py handbook CLONE > handbook.csv   with a clone of Fraud-Detection-Handbook/simulated-data-raw
python3 prepare.py cards CLONE > cbk.csv           with a clone of 123leticia/cbk-deteccao-risco
"""
import sys
from pathlib import Path

import pandas


def read_handbook(clone: Path) -> pandas.DataFrame:
    names = {
        "TRANSACTION_ID": "order",
        "TX_DATETIME": "time",
        "CUSTOMER_ID": "customer",
        "TERMINAL_ID": "terminal",
        "TX_AMOUNT": "amount",
        "TX_FRAUD": "fraud",
    }
    # The 37 days before the training week fill the profiles: a month, and the delay of the labels.
    days = pandas.date_range("2018-06-18", "2018-08-14")
    payments = pandas.concat(pandas.read_pickle(clone / "data" / f"{day:%Y-%m-%d}.pkl") for day in days)
    return payments[list(names)].rename(columns=names).sort_values("order").round({"amount": 2})


def read_cards(clone: Path) -> pandas.DataFrame:
    """The training reads the Brazilian dates, amounts and labels as they are."""
    names = ["date", "time", "amount", "card", "fraud"]
    payments = pandas.read_csv(clone / "Planilha_1.csv", sep=";", encoding="latin-1", header=0, names=names)
    return payments.assign(customer=payments["card"], bin=payments["card"].str[:6])


readers = {"handbook": read_handbook, "cards": read_cards}
if len(sys.argv) != 3 or sys.argv[1] not in readers:
    sys.exit(__doc__)
readers[sys.argv[1]](Path(sys.argv[2])).to_csv(sys.stdout.buffer, index=False, lineterminator="\n")
