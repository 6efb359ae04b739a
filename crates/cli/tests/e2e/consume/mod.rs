//! Reading records, alone and in consumer groups.

mod conditions;
mod group_pipes;
mod groups;
mod round_trip;
mod search_and_times;
mod seek;
mod trim_while_reading;
mod trim_while_waiting;
mod without_leader;
