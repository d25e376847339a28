import 'package:skein_client/skein_client.dart';

abstract interface class Jobs {
  Future<String> fetchToken();
  Future<void> loadAll();
  Future<void> save(Object? job);
  void showError(Object error);
}

class Courier {
  Courier(Uri url, String id, Store store, this._jobs)
    : client = SkeinClient(
        url,
        expectedUser: id,
        getToken: _jobs.fetchToken,
        store: store,
        onError: (error, _) => _jobs.showError(error),
      ) {
    client.connect();
    own = client.join('courier:$id', onLoad: _jobs.loadAll, storeCursor: true);
    _fleet = client.join('fleet', onLoad: () {}); // It has no state.
  }

  final SkeinClient client;
  final Jobs _jobs;
  late final SkeinChannel own;
  late final SkeinChannel _fleet;

  /// Saves each job, until the client is closed.
  void receiveJobs() => own.messages.listen((message) async {
    if (message.event == 'job') await _jobs.save(message.payload);
  });

  /// Completes when the backend has the report, however long that takes.
  Future<void> delivered(int job, {required void Function() onSaved}) async {
    final report = own.enqueue('delivered', {'job': job});
    await report.stored;
    onSaved(); // The report now survives the end of the app.
    await report.response;
  }

  /// Does nothing while there is no connection.
  void moved(double lat, double lng) =>
      _fleet.push('position', {'lat': lat, 'lng': lng});
}
