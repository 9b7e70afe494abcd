//! Chooses among the addresses that are known for one controller.
//!
//! Any of these addresses can be stale, or unreachable from this node. The configuration may still list a voter that
//! was replaced. This node's latest VotersRecord may be older than the address that another controller names in a
//! redirect. And a host name in that record may resolve only on the controllers. So no source of addresses is always
//! right. An address is kept as long as the controller answers there, and after a failure the next address is tried.

use quorum::Address;

/// A controller has at most this many addresses at a time.
const MAX_ADDRESSES: usize = 5;

/// The addresses of one controller, in the order in which they are tried.
#[derive(Debug, Default)]
pub(super) struct Choice {
    /// The address at which the controller has answered last.
    answered: Option<Address>,
    /// From the latest VotersRecord.
    recorded: Option<Address>,
    /// From `controller.quorum.voters`.
    configured: Option<Address>,
    /// From another controller's redirect.
    announced: Option<Address>,
    /// A bootstrap server that has turned out to be this controller. This address is tried last, because its host name
    /// may resolve to another controller next time.
    found: Option<Address>,
    /// The addresses that have failed since the controller last answered, with the latest failure last.
    failed: Vec<Address>,
}

impl Choice {
    pub(super) fn configured(address: Address) -> Self {
        Self { configured: Some(address), ..Self::default() }
    }

    /// Returns the first address that has not failed, or else the one whose failure is the oldest.
    pub(super) fn address(&self) -> Option<&Address> {
        let all = [&self.answered, &self.recorded, &self.configured, &self.announced, &self.found];
        all.into_iter().flatten().min_by_key(|address| self.failed.iter().position(|failed| failed == *address))
    }

    /// Returns the address in use, if the controller has answered there and has not failed since.
    pub(super) fn working_address(&self) -> Option<&Address> {
        self.answered.as_ref().filter(|address| !self.failed.contains(address))
    }

    pub(super) fn recorded(&self) -> Option<&Address> {
        self.recorded.as_ref()
    }

    /// Takes the controller's address from the first VotersRecord that this node sees. Unlike a later record with a new
    /// address, the first record does not show that the controller has moved. So if another address already works, it
    /// stays in use.
    pub(super) fn on_first_record(&mut self, address: Option<Address>) {
        self.recorded = address;
    }

    /// Takes the controller's address from a VotersRecord other than the first. If the address has changed, the new one
    /// is tried first, even if the old one still answers. The controller may have been replaced, and its old process
    /// may still be running at the old address.
    pub(super) fn on_record(&mut self, address: Option<Address>) {
        if self.recorded == address {
            return;
        }
        self.recorded = address.clone();
        let Some(address) = address else { return };
        if let Some(old) = self.answered.clone() {
            self.on_failure(&old);
        }
        self.failed.retain(|failed| *failed != address);
    }

    pub(super) fn on_redirect(&mut self, address: Address) {
        self.announced = Some(address);
    }

    /// Notes a response from `address`. The response is ignored if another address was chosen while the request was in
    /// flight.
    pub(super) fn on_response(&mut self, address: &Address) {
        if self.address() == Some(address) {
            self.keep(address);
        }
    }

    /// Notes that a search for the leader has found this controller.
    pub(super) fn on_found(&mut self, address: &Address) {
        let own_addresses = [&self.answered, &self.recorded, &self.configured, &self.announced];
        if own_addresses.into_iter().flatten().any(|own| own == address) {
            self.keep(address);
        } else {
            self.found = Some(address.clone());
            self.failed.retain(|failed| failed != address);
        }
    }

    pub(super) fn on_failure(&mut self, address: &Address) {
        // Forget an address that came from a redirect. If the address is still right, the next redirect names it again.
        self.announced.take_if(|announced| announced == address);
        self.failed.retain(|failed| failed != address);
        self.failed.push(address.clone());
        if self.failed.len() > MAX_ADDRESSES {
            self.failed.remove(0);
        }
    }

    fn keep(&mut self, address: &Address) {
        self.answered = Some(address.clone());
        self.failed.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(host: &str) -> Address {
        (host.to_owned(), 9093)
    }

    /// Lets the next attempts fail, and returns their hosts.
    fn fail(choice: &mut Choice, attempts: usize) -> Vec<String> {
        let mut hosts = Vec::new();
        for _ in 0..attempts {
            let address = choice.address().unwrap().clone();
            choice.on_failure(&address);
            hosts.push(address.0);
        }
        hosts
    }

    #[test]
    fn all_addresses_are_tried_in_turn_and_the_one_that_answers_is_kept() {
        let mut choice = Choice::configured(at("configured"));
        choice.on_first_record(Some(at("recorded")));
        choice.on_redirect(at("announced"));
        choice.on_found(&at("bootstrap"));
        assert_eq!(fail(&mut choice, 5), ["recorded", "configured", "announced", "bootstrap", "recorded"]);
        choice.on_response(&at("configured"));
        choice.on_record(Some(at("recorded")));
        choice.on_redirect(at("announced"));
        assert_eq!(choice.working_address(), Some(&at("configured")));
        assert_eq!(fail(&mut choice, 2), ["configured", "recorded"]);
    }

    #[test]
    fn a_new_record_is_tried_first_although_the_old_address_still_answers() {
        let mut choice = Choice::configured(at("old"));
        choice.on_response(&at("old"));
        choice.on_first_record(Some(at("alias")));
        assert_eq!(choice.address(), Some(&at("old")), "the upgrade of kraft.version should change nothing");
        choice.on_record(Some(at("new")));
        choice.on_response(&at("old"));
        assert_eq!(fail(&mut choice, 2), ["new", "old"]);
    }

    #[test]
    fn a_redirect_helps_a_broker_whose_record_is_older() {
        let mut choice = Choice::configured(at("old"));
        choice.on_first_record(Some(at("old")));
        assert_eq!(fail(&mut choice, 2), ["old", "old"]);
        choice.on_redirect(at("new"));
        assert_eq!(choice.address(), Some(&at("new")));
    }

    #[test]
    fn a_static_quorum_stays_at_its_configured_address_if_the_announced_one_is_unreachable() {
        let mut choice = Choice::configured(at("configured"));
        choice.on_redirect(at("private"));
        assert_eq!(fail(&mut choice, 4), ["configured", "private", "configured", "configured"]);
        choice.on_redirect(at("private"));
        assert_eq!(fail(&mut choice, 2), ["private", "configured"]);
    }
}
