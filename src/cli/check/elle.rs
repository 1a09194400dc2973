//! The flags that `rashomon check` accepts for compatibility with elle-cli, the command-line front
//! end of Jepsen's Elle checker.

use std::path::PathBuf;

use clap::Args;
use rashomon_checker::internal::collections::Collection;
use rashomon_checker::internal::verdict::input::detect::ModelChoice;
use rashomon_checker::verdict::subject::Subject;

#[derive(Debug, Args)]
#[command(next_help_heading = "Compatibility with elle-cli")]
pub(super) struct ElleArguments {
    /// With --model bank, allow negative balances
    #[arg(short = 'n', long)]
    allow_negative_balances: bool,
    /// With --model bank, the expected sum of all balances. Default: the sum in the first read
    #[arg(short = 'o', long, value_name = "AMOUNT", allow_negative_numbers = true)]
    total_amount: Option<i64>,
    // The remaining flags have no effect. They are hidden from the help, and using one prints a
    // note.
    #[arg(long, hide = true)]
    max_transfer: Option<u64>,
    #[arg(short = 'g', long, hide = true)]
    group_size: Option<u64>,
    #[arg(short = 's', long, hide = true)]
    cycle_search_timeout: Option<u64>,
    #[arg(short = 'd', long, hide = true)]
    directory: Option<PathBuf>,
    #[arg(short = 'p', long, hide = true)]
    plot_format: Option<String>,
    #[arg(short = 't', long, hide = true)]
    plot_timeout: Option<u64>,
    #[arg(short = 'b', long, hide = true)]
    max_plot_bytes: Option<u64>,
}

impl ElleArguments {
    /// Applies the bank options to `model`, and prints a note for each flag that has no effect.
    pub(super) fn apply_to_model(&self, model: Option<ModelChoice>) -> Option<ModelChoice> {
        let bank = match model.as_ref().and_then(ModelChoice::subject) {
            Some(Subject::Collection(Collection::Bank { total, negative })) => {
                Some(Collection::Bank {
                    total: self.total_amount.or(*total),
                    negative: self.allow_negative_balances || *negative,
                })
            }
            _ => None,
        };
        let (plots, not_bank) = (
            "no plots are generated; `rashomon report` writes an HTML report",
            "this option applies only to --model bank",
        );
        let ignored = [
            (bank.is_none() && self.allow_negative_balances, "allow-negative-balances", not_bank),
            (bank.is_none() && self.total_amount.is_some(), "total-amount", not_bank),
            (
                self.max_transfer.is_some(),
                "max-transfer",
                "transfer amounts are not checked against a maximum, here or in elle-cli",
            ),
            (
                self.group_size.is_some(),
                "group-size",
                "all reads are compared with each other, not only those of one key group",
            ),
            (
                self.cycle_search_timeout.is_some(),
                "cycle-search-timeout",
                "use --time-limit to limit the search for cycles",
            ),
            (self.directory.is_some(), "directory", plots),
            (self.plot_format.is_some(), "plot-format", plots),
            (self.plot_timeout.is_some(), "plot-timeout", plots),
            (self.max_plot_bytes.is_some(), "max-plot-bytes", plots),
        ];
        for (_, flag, why) in ignored.into_iter().filter(|(is_ignored, ..)| *is_ignored) {
            print_stderr!("note: --{flag} has no effect: {why}");
        }
        bank.map(|bank| Subject::Collection(bank).into()).or(model)
    }
}
